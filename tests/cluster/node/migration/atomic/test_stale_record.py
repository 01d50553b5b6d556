"""Tests a target without slots that restarts with the record of a migration that has since ended."""

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.simulated import formed_cluster, restart

TAG = "{06S}"


def test_a_target_with_only_an_outdated_record_does_not_wait_for_its_replica():
    cluster = formed_cluster(
        3, primaries=3, cluster_node_timeout="1000", cluster_allow_replica_migration="no"
    )
    source, target, replica = cluster.hosts[0], cluster.add_host(), cluster.add_host()
    for host in (target, replica):
        host.call("CLUSTER", "MEET", source.host, str(PORT))
    cluster.until(lambda: cluster.agree() and all(map(cluster.is_ok, cluster.hosts)), 60_000)
    assert replica.call("CLUSTER", "REPLICATE", target.node.core.me.node_id) == b"OK"
    cluster.until(lambda: replica.node.server.replica_side.link_up, 60_000)
    source.call("MSET", *(arg for number in range(100) for arg in (f"{TAG}{number}", "v" * 1000)))
    target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "0", "MAXBANDWIDTH", "10000")
    cluster.until(lambda: target.node.server.databases[0].slot_count(0) > 0, 60_000)
    assert target.call("SAVE") == b"OK"
    assert target.call("CLUSTER", "MIGRATION", "CANCEL", "ALL") == 1
    cluster.until(
        lambda: not (target.node.core.slot_map.migrations or replica.node.core.slot_map.migrations), 60_000
    )
    restart(target)
    cluster.until(lambda: target.node.core.local_copy.is_comparing_data, 60_000)
    cluster.until(lambda: cluster.is_ok(target) and replica.node.server.replica_side.link_up, 60_000)
    cluster.until(lambda: not target.node.core.slot_map.migrations, 60_000)
    assert target.node.server.databases[0].slot_count(0) == 0
    assert source.call("CLUSTER", "COUNTKEYSINSLOT", "0") == 100
