"""Tests that a source's successor leaves alone the slots that the target gained in a burst."""

from itertools import count

import pytest

from starling.protocol.gossip.messages import ClaimFact, Rumors, Update
from starling.protocol.resp.types import OK
from tests.cluster.node.simulated import formed_cluster, owns_slots

SLOTS = 10


def lose_first_claim(claimant, receiver, slot):
    """Drops the first message that tells `receiver` of the slot's new owner."""
    bus = receiver.node.cluster.bus
    receive = bus._receive

    def filtered(source, message):
        facts = [message.claim] if isinstance(message, Update) else []
        facts += [rumor.fact for rumor in message.rumors] if isinstance(message, Rumors) else []
        owners = [fact.node_id for fact in facts if isinstance(fact, ClaimFact) and fact.slots >> slot & 1]
        if claimant.node_id in owners:
            bus._receive = receive
        else:
            receive(source, message)

    bus._receive = filtered


@pytest.mark.parametrize("is_lossy", [False, True])
def test_moved_keys_survive_a_failover_of_the_source_while_the_target_is_down(is_lossy):
    cluster = formed_cluster(
        6, primaries=3, cluster_node_timeout="3000", repl_diskless_sync_delay="0", appendonly="yes"
    )
    source, target, other, successor = cluster.hosts[:4]
    cluster.until(lambda: successor.node.server.replica_side.link_up, 10_000)
    stored = (key for key in map(str, count()) if source.call("SET", key, "value") == OK)
    keys = [next(stored) for _ in range(SLOTS)]
    for key in keys:
        slot = str(source.call("CLUSTER", "KEYSLOT", key))
        if is_lossy and key == keys[-1]:
            cluster.run(300)
            lose_first_claim(target, successor, int(slot))
        assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == OK
        assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.node_id) == OK
        assert source.call("MIGRATE", target.host, str(target.port), key, "0", "1000") == OK
        for host in (target, source, other):
            assert host.call("CLUSTER", "SETSLOT", slot, "NODE", target.node_id) == OK
    target_id = target.node_id
    target.crash()
    # Another shard must know too, in case the source's whole shard goes down.
    assert other.core.peers[target_id].claims >> int(slot) & 1
    assert successor.call("CLUSTER", "FAILOVER", "TAKEOVER") == OK
    cluster.until(lambda: not owns_slots(source), 10_000)
    target.start()
    cluster.until(lambda: cluster.agree() and all(map(cluster.is_ok, cluster.hosts)), 30_000)
    assert [target.call("GET", key) for key in keys] == [b"value"] * SLOTS
