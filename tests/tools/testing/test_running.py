from __future__ import annotations

import sys

import pytest

from starling.testing import AdminError, Cluster
from starling.tools.testing.health import ask

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


def test_slots_are_spread_evenly_again(starling_cluster: Cluster) -> None:
    first, second, _ = starling_cluster.primaries()
    starling_cluster.move_slots(40, first, second)
    starling_cluster.rebalance()
    counts = [len(ask(node.admin).me.slots) for node in starling_cluster.primaries()]
    assert max(counts) - min(counts) <= 1


def test_the_next_test_gets_the_first_nodes_again(starling_cluster: Cluster) -> None:
    nodes = list(starling_cluster.nodes)
    starling_cluster.remove_node(starling_cluster.replicas_of("a")[0])
    new = starling_cluster.add_node(starling_cluster.primary_of("a"))
    starling_cluster.reset()
    assert starling_cluster.nodes == nodes
    assert not new.is_running


def test_faults_of_a_cluster_without_primaries(starling_cluster: Cluster) -> None:
    dead = starling_cluster.primaries()
    for node in dead:
        node.kill()
    with pytest.raises(AdminError, match=f"no primary is running; dead: {dead[0].port}, "):
        starling_cluster.rebalance()
    starling_cluster.partition([dead[0]])
    with pytest.raises(AdminError, match=r"nobody: \[0-16383\]; dead: "):
        starling_cluster.wait_ok(0)


def test_slots_are_refused_to_a_primary_that_could_take_no_writes(starling_cluster: Cluster) -> None:
    first, new = starling_cluster.primaries()[0], starling_cluster.add_node()
    with pytest.raises(ValueError, match=f"slots to {new.port}: it would reject writes"):
        starling_cluster.rebalance()
    with pytest.raises(ValueError, match=f"slots to {new.port}: it would reject writes"):
        starling_cluster.move_slots(9, first, new)
    starling_cluster.add_node(new)
    starling_cluster.rebalance()
    starling_cluster.wait_ok()
    assert new in starling_cluster.primaries()


def test_the_cluster_is_soon_ready_again_after_a_node_was_added(starling_cluster: Cluster) -> None:
    starling_cluster.add_node()
    starling_cluster.reset()
    assert "healed: nodes were added or removed" in starling_cluster.journal.text(sys.maxsize), (
        "no wait in vain"
    )
    assert len(starling_cluster.nodes) == 9


def test_what_happened_before_a_reset_is_told_after_it(starling_cluster: Cluster) -> None:
    dead = starling_cluster.primary_of("a")
    dead.kill()
    starling_cluster.wait_failover()
    starling_cluster.reset()
    told = starling_cluster.events()
    assert f"test: kill {dead.port}" in told
    assert f"{dead.port} is FAIL" in told


def test_what_happened_in_the_test_before_is_not_told(starling_cluster: Cluster) -> None:
    assert starling_cluster.events() == ""
