"""Tests of when a silent primary is replaced, in simulated time."""

from __future__ import annotations

from statistics import median

import pytest

from starling.cluster.core.core import Settings
from starling.protocol.gossip import messages as bus
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.network import LinkConditions
from tests.cluster.core.recorded import loaded
from tests.cluster.core.shared.sharing import Sharing

TIMEOUT_MS = 3000


def started(seed: int, nodes: int = 10, primaries: int = 5, latency_ms: int = 1, **settings) -> CoreCluster:
    conditions = LinkConditions(latency_ms * 1000, latency_ms * 1000)
    cluster = CoreCluster(seed, settings=Settings(TIMEOUT_MS, **settings), conditions=conditions)
    cluster.load(nodes, primaries)
    cluster.run(1500 + cluster.rng.randrange(1000))
    return cluster


def replaced_after_ms(cluster: CoreCluster) -> int:
    """Returns how long after the node timeout n1 has a successor."""
    replicas = [node.core.me for node in cluster.running() if node.core.me.primary_id == cluster.id("n1")]
    took_ms = cluster.run_until(lambda: any(each.owned for each in replicas), 4 * TIMEOUT_MS)
    assert took_ms is not None
    return took_ms - TIMEOUT_MS


@pytest.mark.parametrize(
    "options",
    [
        {"latency_ms": 10},
        {"latency_ms": 10, "nodes": 9, "primaries": 3},
        {"latency_ms": 10, "write_acks": 1},
        {"latency_ms": 10, "fast_failover": True},
        pytest.param({"nodes": 1000, "primaries": 500}, marks=pytest.mark.release),
    ],
    ids=["one-replica", "two-replicas", "write-acks", "fast-failover", "large"],
)
def test_a_hung_primary_is_replaced_soon_after_the_node_timeout(options: dict[str, int]) -> None:
    times_ms = []
    for seed in range(5):
        cluster = started(seed, **options)
        cluster.stop("n1")
        times_ms.append(replaced_after_ms(cluster))
    assert min(times_ms) >= 0 and median(times_ms) <= 1200 and max(times_ms) <= 2000, times_ms


@pytest.mark.parametrize("acks", ["0", "1"])
def test_a_new_unsharded_cluster_accepts_writes_soon_after_the_node_timeout(acks: str) -> None:
    cluster = Sharing(cluster_node_timeout=str(TIMEOUT_MS), cluster_write_acks=acks)
    (primary,) = (host for host in cluster.hosts if host.core.me.owned)
    others = [host for host in cluster.hosts if host is not primary]
    cluster.drops = lambda host, message: host is primary or message.sender == primary.core.me.node_id
    begin_ms = primary.core.now_ms
    cluster.until(lambda: any(host.core.serving[0] for host in others), TIMEOUT_MS + 2000)
    (successor,) = (host for host in others if host.core.me.owned)
    cluster.until(lambda: successor.call("SET", "key", "value") == b"OK", 2000)
    assert TIMEOUT_MS <= successor.core.now_ms - begin_ms <= TIMEOUT_MS + 2000


def test_an_isolated_primary_stops_serving_before_it_is_replaced() -> None:
    for seed in range(12):
        cluster = started(seed)
        cluster.split({"n1"}, set(cluster.nodes) - {"n1"})
        replaced_after_ms(cluster)
        assert not cluster.core("n1").is_ok, seed


def test_a_replica_probes_its_primary_in_every_period() -> None:
    cluster = loaded(5, 1, node_timeout_ms=TIMEOUT_MS, run_ms=6000)
    paths = [(source, target) for _, source, target, each in cluster.sent if isinstance(each, bus.Probe)]
    assert {paths.count((f"n{number + 5}", f"n{number}")) for number in range(1, 6)} <= {5, 6}


@pytest.mark.parametrize("is_cut_off", [True, False])
def test_a_primary_that_stalls_often_stops_serving_only_if_it_is_cut_off(is_cut_off: bool) -> None:
    cluster = loaded(3, 1, run_ms=1500)
    if is_cut_off:
        cluster.split({"n1"}, set(cluster.nodes) - {"n1"})
    for _ in range(7):
        cluster.stop("n1")
        cluster.run(400)
        cluster.resume("n1")
        cluster.run(20)
    assert cluster.core("n1").is_ok is not is_cut_off
    assert bool(cluster.core("n1").members.failing) is is_cut_off
