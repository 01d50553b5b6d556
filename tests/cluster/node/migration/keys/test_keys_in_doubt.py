"""Tests keys that are in doubt: a MIGRATE with an unknown outcome may leave a copy on the target, which must
never be served.
"""

from __future__ import annotations

import pytest

from starling.cluster.engine import requirement
from starling.cluster.node.migration.keys import migrate
from starling.cluster.server.migration.restore_tokens import restore_token
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.gossip.capabilities import KNOWS_UNCERTAIN
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.migrating import KEY, OTHER, Migrating, is_primary
from tests.cluster.node.migration.moving import Moving
from tests.cluster.node.simulated import restart
from tests.support.managed import id_of

pytestmark = pytest.mark.slow


def opened(acks, **options):
    run = Migrating(acks, **options)
    assert run.call("SET", KEY, "old") == b"OK"
    run.open()
    return run


def timed_out(acks, **options):
    """Sets up a MIGRATE that times out at the source, after which the target still stores the key."""
    run = opened(acks, **options)
    run.target.world.pause()
    assert run.migrate(KEY, timeout_ms=50).startswith(b"IOERR")
    run.target.world.resume()
    run.until(lambda: Moving.stored(run.target) == 1)
    return run


def refused(acks=1):
    """Sets up a MIGRATE that fails because the target's replica does not acknowledge the stored key."""
    run = opened(acks)
    run.target_replica.world.pause()
    assert Uncertain.KEYS_MIGRATED.matches(run.migrate(KEY))
    assert Moving.stored(run.target) == 1
    run.target_replica.world.resume()
    run.settle()
    return run


@pytest.mark.parametrize("old", ["source", "target"])
def test_a_deleted_key_does_not_come_back_beside_release_2_0(old, monkeypatch):
    run = opened(1)
    if old == "source":  # It knows only its own release's errors.
        run.target.node.core.peers[id_of(run.source)].capabilities &= ~KNOWS_UNCERTAIN
        monkeypatch.setattr(migrate, "is_uncertain", lambda _error: False)
    else:
        error = b"-NOREPLICAS Not enough replicas have acknowledged the write in time.\r\n"
        monkeypatch.setattr(requirement, "WRITE_TIMEOUT_ERROR", error)
    run.target_replica.world.pause()
    assert run.migrate(KEY).startswith(b"IOERR" if old == "source" else b"UNCERTAIN")
    run.target_replica.world.resume()
    run.settle()
    assert [Moving.stored(run.target), run.call("DEL", KEY), run.call("GET", KEY)] == [1, 1, None]


@pytest.mark.parametrize(("failed", "acks"), [(refused, 1), (timed_out, 0), (timed_out, 1)])
@pytest.mark.parametrize("removal", [("DEL", KEY), ("GETDEL", KEY), ("PEXPIRE", KEY, "1")])
def test_a_deleted_key_does_not_come_back(failed, acks, removal):
    run = failed(acks)
    run.call(*removal)
    run.run(5)
    assert run.call("GET", KEY) is None
    assert run.source.call("CLUSTER", "COUNTKEYSINSLOT", "0") == 1
    assert b"still hold keys" in run.source.call("CLUSTER", "SETSLOT", "0", "NODE", id_of(run.target))
    run.finish()
    assert run.call("GET", KEY) is None
    assert not run.source.node.server.slot_state.in_doubt.by_slot


def test_the_next_migrate_replaces_the_stale_copy():
    run = refused()
    assert run.call("SET", KEY, "new") == b"OK"
    assert run.migrate(KEY) == b"OK"
    assert run.call("GET", KEY) == b"new"
    assert Moving.stored(run.source) == 0


def test_a_copy_that_is_not_in_doubt_is_not_replaced():
    run = opened(0)
    client = run.cluster.client(run.target.host)
    client.call("ASKING")
    assert client.call("SET", KEY, "unrelated") == b"OK"
    for _ in range(2):
        assert b"BUSYKEY" in run.migrate(KEY)


def test_a_key_that_was_copied_to_the_target_is_in_doubt():
    run = opened(0)
    assert run.source.call("MIGRATE", run.target.host, str(PORT), KEY, "0", "1000", "COPY") == b"OK"
    assert run.call("DEL", KEY) == 1
    assert run.call("GET", KEY) is None


@pytest.mark.parametrize("acks", [0, 1])
def test_a_key_stays_in_doubt_after_a_failover(acks):
    run = timed_out(acks)
    assert run.call("DEL", KEY) == 1
    run.fail_over(run.source, run.source_replica)
    assert run.call("GET", KEY) is None


@pytest.mark.parametrize("base", ["", "yes", "no"])
def test_a_key_stays_in_doubt_after_a_restart(base):
    run = timed_out(0, appendonly="yes", appendfsync="always", aof_use_rdb_preamble=base or "yes")
    assert run.call("DEL", KEY) == 1
    if base:
        run.source.call("BGREWRITEAOF")
        run.until(lambda: b"aof_rewrite_in_progress:0" in run.source.call("INFO", "persistence"))
    run.source_replica.crash()
    restart(run.source)
    run.settle()
    assert run.call("GET", KEY) is None


@pytest.mark.parametrize("acks", [0, 1])
def test_a_source_that_dies_during_migrate_leaves_no_copy_that_is_served(acks):
    run = opened(acks)
    run.run(20)
    run.cluster.send(run.source.host, "MIGRATE", run.target.host, str(PORT), KEY, "0", "1000")
    run.until(lambda: Moving.stored(run.target) == 1)
    run.fail_over(run.source, run.source_replica)
    run.source.start()
    run.settle()
    assert run.call("DEL", KEY) == 1
    assert run.call("GET", KEY) is None
    run.finish(source=run.source_replica)
    assert run.call("GET", KEY) is None


@pytest.mark.parametrize("then", ["stays open", "target fails over", "is closed"])
def test_the_restore_of_an_abandoned_migrate_is_rejected(then):
    run = opened(0)
    payload = run.source.call("DUMP", KEY)
    core = run.source.node.core
    old_token = restore_token(core, 0, 0)
    assert run.migrate(KEY) == b"OK"
    assert run.call("SET", KEY, "new") == b"OK"
    if then == "target fails over":
        run.fail_over(run.target, run.target_replica)
        run.target = run.target_replica
    elif then == "is closed":
        run.finish()
    late = run.target.call("RESTORE-ASKING", KEY, "0", payload, "REPLACE", "FENCE", old_token)
    assert late == b"ERR This key migration has been superseded"
    assert run.call("GET", KEY) == b"new"


def test_a_replaced_source_cannot_overwrite_what_its_successor_has_moved():
    run = opened(1, replicas=2)
    old, replicas = run.source, [run.cluster.hosts[3], run.cluster.hosts[6]]
    payload, token = old.call("DUMP", KEY), restore_token(old.node.core, 1 << 30, 5)
    old.crash()
    run.until(lambda: any(map(is_primary, replicas)))
    run.settle()
    assert run.migrate(KEY, source=next(filter(is_primary, replicas))) == b"OK"
    assert run.call("DEL", KEY) == 1
    assert b"superseded" in run.target.call("RESTORE-ASKING", KEY, "0", payload, "FENCE", token)


@pytest.mark.parametrize("token", ["", "a:b:c:d", "1:2", b"\xff", "a:1:1:" + "9" * 5000])
def test_a_malformed_token_is_a_syntax_error(token):
    run = opened(0)
    payload = run.source.call("DUMP", KEY)
    assert run.target.call("RESTORE-ASKING", OTHER, "0", payload, "FENCE", token) == b"ERR syntax error"


@pytest.mark.parametrize("acks", [0, 1])
def test_a_manual_failover_waits_for_the_del_of_a_migrate(acks):
    """Otherwise both shards have the key, and `redis-cli --cluster fix` may keep the older value."""
    run = opened(acks)
    run.target.world.pause()
    run.cluster.send(run.source.host, "MIGRATE", run.target.host, str(PORT), KEY, "0", "5000")
    run.until(lambda: bool(run.source.node.transfers.running))
    assert run.source_replica.call("CLUSTER", "FAILOVER") == b"OK"
    run.until(lambda: run.source.node.replication.offset_frozen)
    run.run(200)
    run.target.world.resume()
    run.until(lambda: is_primary(run.source_replica))
    run.settle()
    assert run.source_replica.call("GET", KEY).startswith(b"ASK")
    assert run.call("GET", KEY) == b"old"


def test_a_manual_failover_ends_a_migrate_to_a_silent_target():
    run = opened(0)
    for host in run.cluster.hosts:
        host.call("CONFIG", "SET", "cluster-node-timeout", "15000")
    run.target.world.pause()
    run.cluster.send(run.source.host, "MIGRATE", run.target.host, str(PORT), KEY, "0", "60000")
    run.until(lambda: bool(run.source.node.transfers.running))
    assert run.source_replica.call("CLUSTER", "FAILOVER") == b"OK"
    run.until(lambda: is_primary(run.source_replica), 3000)
    run.target.world.resume()
    run.settle()
    assert run.call("DEL", KEY) == 1
    assert run.call("GET", KEY) is None


@pytest.mark.parametrize("acks", [0, 1])
def test_keys_are_not_blocked_by_a_migrate_to_a_target_that_has_failed(acks):
    run = opened(acks)
    run.target.world.pause()
    run.cluster.send(run.source.host, "MIGRATE", run.target.host, str(PORT), KEY, "0", "60000")
    run.until(lambda: is_primary(run.target_replica) and run.third.node.core.is_ok)
    assert run.call("GET", KEY) == b"old"


def test_a_key_is_no_longer_in_doubt_once_another_shard_serves_its_slot():
    run = timed_out(1)
    assert run.target.call("CLUSTER", "SETSLOT", "0", "NODE", id_of(run.target)) == b"OK"
    run.until(lambda: run.owners() == {id_of(run.target)})
    assert run.call("SET", KEY, "new") == b"OK"
    run.until(lambda: not run.source.node.server.slot_state.in_doubt.by_slot)
    assert Moving.stored(run.source) == 1, "with write acks, the keys of a slot that was taken away are kept"
    assert b"BUSYKEY" in run.migrate(KEY)


def test_a_stale_copy_that_is_moved_back_is_discarded():
    """`redis-cli --cluster fix` reverses a half-done migration if the source has more keys than the target. A
    stale copy that a failed MIGRATE left on the target must not revive a key that was deleted since.
    """
    run = timed_out(0)
    assert run.call("SET", OTHER, "only at the target") == b"OK"
    assert run.call("DEL", KEY) == 1
    assert run.source.call("CLUSTER", "SETSLOT", "0", "STABLE") == b"OK"
    assert run.migrate(KEY, OTHER, source=run.target, target=run.source) == b"OK"
    assert (run.call("GET", KEY), run.call("GET", OTHER)) == (None, b"only at the target")
    assert Moving.stored(run.target) == 0


def test_without_write_acks_a_successor_that_missed_the_move_keeps_the_targets_copy():
    run = opened(0)
    run.cluster.network.cut([run.source.host], [run.source_replica.host])
    assert run.migrate(KEY) == b"OK"
    assert run.call("SET", KEY, "new") == b"OK"
    run.fail_over(run.source, run.source_replica)
    assert b"BUSYKEY" in run.migrate(KEY, source=run.source_replica)


def test_without_write_acks_the_source_replaces_the_copy_of_its_own_failed_migrate():
    run = timed_out(0)
    assert run.call("SET", KEY, "new") == b"OK"
    run.finish()
    assert run.call("GET", KEY) == b"new"
