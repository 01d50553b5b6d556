"""Tests that a source's successor leaves alone the slots whose claims the target had not gossiped yet."""

from itertools import count

from starling.protocol.resp.types import OK
from tests.cluster.node.simulated import formed_cluster, owns_slots

SLOTS = 10


def test_moved_keys_survive_a_failover_of_the_source_while_the_target_is_down():
    cluster = formed_cluster(
        4, primaries=3, cluster_node_timeout="3000", repl_diskless_sync_delay="0", appendonly="yes"
    )
    source, target, other, successor = cluster.hosts
    cluster.until(lambda: successor.node.replication.link_up, 10_000)
    stored = (key for key in map(str, count()) if source.call("SET", key, "value") == OK)
    keys = [next(stored) for _ in range(SLOTS)]
    for key in keys:
        slot = str(source.call("CLUSTER", "KEYSLOT", key))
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
