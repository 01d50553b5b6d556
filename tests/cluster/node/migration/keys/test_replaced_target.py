"""Tests a target that is replaced just as it claims a slot, so that its successor lacks that slot."""

import pytest

from tests.cluster.node.migrating import KEY, Migrating, is_primary

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("successor_down_ms", [0, 500, 8000])
def test_the_successor_gets_the_slot_although_it_died_before_claiming_it(successor_down_ms):
    shards = Migrating("auto", appendonly="yes", appendfsync="always", repl_diskless_sync_delay="0")
    old, successor = shards.target, shards.target_replica
    old_id, successor_id = old.node_id, successor.node_id
    assert shards.call("SET", KEY, "old") == b"OK"
    shards.open()
    assert shards.migrate(KEY) == b"OK"
    old.core._components.slots._outbox.send = unless_claimed(old, old.core._components.slots._outbox.send)
    successor.core._components.slot_claims._claim_with_consent = lambda: None
    shards.cluster.send(old.host, "CLUSTER", "SETSLOT", "0", "NODE", old_id)
    shards.until(lambda: old.core.me.claims & 1)
    old.crash()
    shards.until(lambda: is_primary(successor) and shards.source.core.slot_map.migrating == {0: successor_id})
    shards.until(lambda: shards.call("SET", KEY, "new") == b"OK")
    assert shards.owners() == {shards.source.node_id}
    successor.crash()

    old.start()
    assert old.core.me.claims & 1
    shards.run(successor_down_ms)
    successor.start()
    shards.settle()
    shards.until(lambda: shards.call("GET", KEY) == b"new")
    assert not is_primary(old)


@pytest.mark.parametrize("seed", [1, 3, 6])
def test_the_slot_keeps_an_owner_after_a_takeover_by_a_replica_that_never_heard_of_it(seed):
    shards = Migrating(
        "auto", seed=seed, appendonly="yes", appendfsync="always", repl_diskless_sync_delay="0"
    )
    old, successor = shards.target, shards.target_replica
    assert shards.call("SET", KEY, "value") == b"OK"
    shards.open()
    assert shards.migrate(KEY) == b"OK"
    shards.isolate(successor)
    shards.run(3000)
    shards.cluster.send(old.host, "CLUSTER", "SETSLOT", "0", "NODE", old.node_id)
    shards.until(lambda: shards.source.core.owners.id_of(0) == old.node_id)
    shards.run(1000)
    assert successor.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    shards.cluster.network.heal()
    shards.run(5000)
    assert shards.call("GET", KEY) == b"value"


def unless_claimed(host, send):
    return lambda *args, **options: None if host.core.me.claims & 1 else send(*args, **options)
