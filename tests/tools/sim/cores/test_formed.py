from __future__ import annotations

from collections.abc import Callable

import pytest

from starling.cluster.core.core import Core
from starling.cluster.core.peers import Peer
from starling.protocol.gossip import slotset
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.measure import SPLIT_MS

pytestmark = pytest.mark.slow

COUNT, PRIMARIES = 24, 12


def simulated_partition(seed: int) -> CoreCluster:
    """Returns a partitioned cluster, produced by simulating the split and the failure detection.

    CoreCluster.load_partitioned() builds that state directly, and the tests check that the two results match.
    """
    loaded = CoreCluster(seed)
    halves = loaded.load_partitioned(COUNT, PRIMARIES)
    cluster = CoreCluster(seed)
    cluster.load(COUNT, PRIMARIES)
    cluster.run(1000)
    cluster.network.split(*halves)
    cluster.links_changed()
    cluster.run(SPLIT_MS)
    return cluster


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.ci_cases(1)
def test_loaded_partition_matches_a_simulated_one(seed: int) -> None:
    simulated = simulated_partition(seed)
    loaded = CoreCluster(seed)
    loaded.load_partitioned(COUNT, PRIMARIES)
    loaded.run(500)
    for name, node in loaded.nodes.items():
        core, other = node.core, simulated.core(name)
        assert other.me.node_id == core.me.node_id
        assert other.me.is_replica == core.me.is_replica
        assert _failed(other) == _failed(core)
        assert _ids(other, lambda peer: peer.stale()) == _ids(core, lambda peer: peer.stale())
        assert [peer and peer.node_id for peer in other.owners] == [
            peer and peer.node_id for peer in core.owners
        ]
        # A replica does not vote, and detects unreachable nodes one at a time.
        assert other.members.failing.keys() <= core.members.failing.keys()
        if not core.me.is_replica:
            assert other.members.failing.keys() == core.members.failing.keys()
            assert other.is_ok == core.is_ok


def _failed(core: Core) -> set[str]:
    return _ids(core, lambda peer: peer.failed)


def _ids(core: Core, holds: Callable[[Peer], bool]) -> set[str]:
    return {peer.node_id for peer in core.peers.values() if holds(peer)}


def test_majority_side_has_promoted_its_replicas_of_failed_primaries() -> None:
    cluster = CoreCluster(3)
    halves = cluster.load_partitioned(COUNT, PRIMARIES)
    side_of = {name: half for half in halves for name in half}
    names = {node.core.me.node_id: name for name, node in cluster.nodes.items()}
    majorities = [
        half for half in halves if any(peer.failed for peer in cluster.core(half[0]).peers.values())
    ]
    assert len(majorities) == 1
    core = cluster.core(majorities[0][0])
    for slot in range(slotset.SLOTS):
        owner = core.owners[slot]
        assert owner is not None
        claimants = [peer for peer in core.peers.values() if slotset.contains(peer.claims, slot)]
        successors = [peer for peer in claimants if side_of[names[peer.node_id]] is majorities[0]]
        assert owner in (successors or claimants)


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.ci_cases(1)
def test_loaded_partition_heals(seed: int) -> None:
    cluster = CoreCluster(seed)
    for half in cluster.load_partitioned(COUNT, PRIMARIES):
        cluster.set_hostname(half[0], "seen.by.half")
    cluster.run(300)
    assert len(cluster.views) > 1
    cluster.network.heal()
    cluster.links_changed()
    assert cluster.run_until(lambda: len(cluster.views) == 1, 10_000) is not None
    assert (
        cluster.run_until(
            lambda: all(node.core.is_ok for node in cluster.running()) and cluster.agree(), 10_000
        )
        is not None
    )
