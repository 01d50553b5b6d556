from __future__ import annotations

from starling.tools.lib.health.check import check
from tests.tools.lib.fake_cluster import three_primaries, with_replicas


def test_healthy_cluster_passes() -> None:
    health = check(three_primaries().cluster(1))
    assert health.is_healthy
    assert health.lines() == [
        "[OK] All nodes agree about slots configuration.",
        "[OK] All 16384 slots covered.",
    ]


def test_uncovered_slot_fails_the_check(fake) -> None:
    fake.nodes[2].slots.discard(6000)
    health = check(fake.cluster(1))
    assert not health.is_healthy
    assert "[ERR] Not all 16384 slots are covered by nodes: [6000]." in health.lines()


def test_open_slot_fails_the_check(fake) -> None:
    fake.nodes[1].migrating[5] = fake.nodes[2].id
    fake.nodes[2].importing[5] = fake.nodes[1].id
    health = check(fake.cluster(1))
    assert not health.is_healthy
    assert "[WARNING] The following slots are open: 5." in health.lines()
    assert len(health.open_slots[5]) == 2


def test_disagreeing_nodes_fail_the_check() -> None:
    cluster = three_primaries().cluster(1)
    cluster.views[cluster.members[0].id][1].slots -= {6000}
    health = check(cluster)
    assert not health.agreed
    assert "[ERR] Nodes don't agree about configuration!" in health.lines()


def test_failed_replica_is_a_warning_only() -> None:
    fake = with_replicas()
    fake.nodes[4].is_down = True
    fake.nodes[4].flags.add("fail")
    health = check(fake.cluster(1))
    assert health.is_healthy
    assert "[WARNING] the replica 127.0.0.1:4 has failed" in "\n".join(health.lines())


def test_loading_node_is_waited_for(fake) -> None:
    fake.fail_once[(3, "CLUSTER NODES")] = "LOADING Redis is loading the dataset in memory"
    health = check(fake.cluster(1))
    assert health.is_healthy
    assert fake.sent("CLUSTER NODES").count(3) == 2


def test_unreachable_node_fails_the_check(fake) -> None:
    fake.nodes[3].is_down = True
    health = check(fake.cluster(1))
    assert not health.is_healthy
    assert any("Connection refused" in line for line in health.lines())
