"""Measures the cost of cluster-wide PUBLISH, and checks for exactly-once, in-order delivery."""

from __future__ import annotations

from starling.cluster.core.admin_commands import Publish
from starling.cluster.core.effects import Deliver
from starling.tools.sim.cores.measure import Case, Outcome, outcome_of
from starling.tools.sim.cores.nodes import SimNode

MESSAGES = 50
EVERY_MS = 10
_END_MS = 5000


def publish(case: Case, dead_share: float = 0) -> Outcome:
    """Measures the latency and bus traffic of Pub/Sub messages that one node publishes to all live ones.

    In the result, `slowest_ms` and `median_ms` are latencies over all deliveries to live nodes.
    `frames_per_node` and `receipts_per_node` count the bus messages and acks per delivery. `missing` and
    `doubled` count lost and repeated deliveries, and `disordered` the nodes that got messages out of order.
    """
    cluster, origin, others = case.cluster_with_dead_nodes(int(case.nodes * dead_share))
    begun_ms = cluster.now_ms
    received: dict[str, list[int]] = {node.name: [] for node in others}
    took_ms: list[float] = []

    def record(node: SimNode, effect: Deliver) -> None:
        number = int(effect.message)
        received[node.name].append(number)
        took_ms.append(cluster.now_us / 1000 - begun_ms - number * EVERY_MS)

    cluster.on_deliver = record
    for number in range(MESSAGES):
        cluster.run_admin(origin.name, Publish(b"news", b"%d" % number, sharded=False))
        cluster.run(EVERY_MS)
    cluster.run(_END_MS)
    deliveries = MESSAGES * len(received)
    sent, times_ms = cluster.traffic.messages, sorted(took_ms)
    figures: dict[str, float | None] = {
        "median_ms": times_ms[len(times_ms) // 2] if times_ms else None,
        "slowest_ms": times_ms[-1] if times_ms else None,
        "frames_per_node": sent["publish"] / deliveries,
        "receipts_per_node": sent["publish-ack"] / deliveries,
        "missing": deliveries - sum(len(set(numbers)) for numbers in received.values()),
        "doubled": sum(len(numbers) - len(set(numbers)) for numbers in received.values()),
        "disordered": sum(numbers != sorted(numbers) for numbers in received.values()),
    }
    return outcome_of(case, cluster, figures, times_ms)
