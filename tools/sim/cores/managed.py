"""Measures how a self-managing cluster founds itself, and its bus traffic once it is idle."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from statistics import fmean

from starling.cluster.core.effects import Send
from starling.protocol.gossip.autopilot_state import Shape
from starling.protocol.gossip.codec import encoded_bytes
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.measure import IDLE_MS, WARM_UP_MS, Arrivals, Case, Outcome, outcome_of
from starling.tools.sim.cores.nodes import SimNode

SEEDS = ("n1", "n2", "n3")
START_SPREAD_MS = 1000
"""The nodes start at random times within this period."""


def is_stable(node: SimNode) -> bool:
    """Returns whether the node serves, and has heard that nothing is left to do under its settings."""
    core = node.core
    progress = core.autopilot.progress
    is_current = progress is not None and progress.revision == core.management.config.revision
    return core.is_ok and is_current and core.autopilot.state == "stable"


def autopilot(case: Case) -> Outcome:
    """Starts blank nodes with three seeds and the default delays. Measures the time from the first start
    until all serve clients and until all know that the cluster is stable, and then the idle traffic.
    """
    cluster = case.empty_cluster()
    cluster.keeps_disks = False
    shape = Shape(case.primary_count, case.nodes // case.primary_count - 1)
    cluster.manage(shape, SEEDS)
    begin_ms = cluster.now_ms
    for number in range(1, case.nodes + 1):
        cluster.call_later(cluster.rng.randrange(START_SPREAD_MS), cluster.add, f"n{number}")
    cluster.run(START_SPREAD_MS)
    figures: dict[str, float | None] = {}
    for name, holds in (("serving_ms", _serves), ("stable_ms", is_stable)):
        has_ended = Arrivals(cluster, cluster.running(), holds).finish(case.wait_limit_ms) is not None
        figures[name] = cluster.now_ms - begin_ms if has_ended else None
    figures["founding_messages_per_node"] = cluster.traffic.messages.total() / case.nodes
    figures["founding_bytes_per_node"] = cluster.traffic.bytes.total() / case.nodes
    cluster.run(WARM_UP_MS)
    figures |= _idle_traffic(cluster, case.duration_ms or IDLE_MS)
    return outcome_of(case, cluster, figures)


def _serves(node: SimNode) -> bool:
    return node.core.is_ok and not node.core.management.is_founding


def _idle_traffic(cluster: CoreCluster, duration_ms: int) -> dict[str, float | None]:
    """Returns what an ordinary node, a seed and the coordinator send per second."""
    messages: Counter[SimNode] = Counter()
    sizes: Counter[SimNode] = Counter()

    def count(node: SimNode, effect: Send) -> None:
        messages[node] += 1
        sizes[node] += encoded_bytes(effect.message)

    cluster.traffic.clear()
    cluster.on_send = count
    cluster.run(duration_ms)
    groups: dict[str, list[SimNode]] = {"ordinary": [], "seed": [], "coordinator": []}
    for node in cluster.running():
        role = "seed" if node.name in SEEDS else "ordinary"
        groups["coordinator" if node.core.autopilot.is_coordinator else role].append(node)

    def per_second(counts: Counter[SimNode], nodes: Sequence[SimNode]) -> float | None:
        return fmean(counts[each] for each in nodes) * 1000 / duration_ms if nodes else None

    return {
        f"{role}_{unit}_s": per_second(counts, nodes)
        for role, nodes in groups.items()
        for unit, counts in (("messages", messages), ("bytes", sizes))
    }
