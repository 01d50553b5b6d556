"""Measures the gossip protocol in simulated clusters. Each measurement function does one run with one seed.

A run creates a cluster (by default half primaries), lets it warm up, triggers one event such as a crash, and
measures the time and traffic that follow.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial

from starling.cluster.core.core import Settings
from starling.cluster.core.effects import Send
from starling.protocol.gossip.messages import Rumors
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.network import LinkConditions
from starling.tools.sim.cores.nodes import SimNode
from starling.tools.sim.cores.simulation import BusSimulation

WARM_UP_MS = 2500
IDLE_MS = 10_000
WAIT_LIMIT_MS_MIN = 60_000
WAIT_LIMIT_NODE_TIMEOUTS = 4
DEAD_SHARE = 0.1
PAUSED_SHARE = 0.05
SPLIT_MS = 4000
SIMULATED_SPLIT_NODES_MAX = 200


@dataclass(frozen=True, slots=True)
class Case:
    """The parameters of one simulation. `loss` is the fraction of datagrams that are dropped."""

    nodes: int = 100
    primaries: int = 0
    fanout: int = 3
    seed: int = 1
    loss: float = 0.0
    latency_ms: float = 1.0
    jitter_ms: float = 0.0
    node_timeout_ms: int = 1000
    duration_ms: int = 0
    fast_failover: bool = False
    paused_share: float = PAUSED_SHARE

    @property
    def primary_count(self) -> int:
        return self.primaries or max(1, self.nodes // 2)

    @property
    def wait_limit_ms(self) -> int:
        """How long a measurement waits for its result before giving up."""
        return max(WAIT_LIMIT_MS_MIN, WAIT_LIMIT_NODE_TIMEOUTS * self.node_timeout_ms)

    def conditions(self) -> LinkConditions:
        return LinkConditions(int(self.latency_ms * 1000), int(self.jitter_ms * 1000), self.loss)

    def formed_cluster(self) -> CoreCluster:
        """Creates a healthy simulated cluster whose nodes already know each other, and lets it warm up."""
        cluster = self.empty_cluster()
        cluster.load(self.nodes, self.primary_count)
        cluster.run(WARM_UP_MS)
        return cluster

    def empty_cluster(self) -> CoreCluster:
        """Creates a simulated cluster with these settings and network conditions, but without nodes."""
        settings = Settings(
            node_timeout_ms=self.node_timeout_ms, gossip_fanout=self.fanout, fast_failover=self.fast_failover
        )
        return CoreCluster(self.seed, settings=settings, conditions=self.conditions())

    def cluster_with_dead_nodes(self, dead: int) -> tuple[CoreCluster, SimNode, list[SimNode]]:
        """Creates a cluster in which `dead` nodes have just crashed, undetected so far, and resets its
        traffic counters.

        Returns the cluster, one random live node, and the other live nodes.
        """
        cluster = self.formed_cluster()
        origin, *others = cluster.rng.sample(cluster.running(), len(cluster.nodes))
        for node in others[:dead]:
            cluster.kill(node.name)
        cluster.traffic.clear()
        return cluster, origin, others[dead:]


@dataclass(slots=True)
class Outcome:
    """The result of one gossip measurement with one seed.

    `figures` maps names such as "last_ms" to measured values. None means that the awaited event never
    happened. `times_ms` has the time that each node took, for example to learn of a crash, and
    `bytes_by_kind` the traffic per message type.
    """

    case: Case
    figures: dict[str, float | None]
    times_ms: list[float] = field(default_factory=list)
    bytes_by_kind: dict[str, int] = field(default_factory=dict)
    messages_by_kind: dict[str, int] = field(default_factory=dict)


class Arrivals:
    """Records the time at which a condition first becomes true on each of the given nodes."""

    def __init__(
        self, cluster: CoreCluster, nodes: Iterable[SimNode], holds: Callable[[SimNode], bool]
    ) -> None:
        self.waiting = set(nodes)
        self.times_ms: list[float] = []
        self._cluster = cluster
        self._holds = holds
        self._begin_us = cluster.now_us
        cluster.on_input = self.check
        for node in list(self.waiting):
            self.check(node)

    def check(self, node: SimNode) -> None:
        if node in self.waiting and self._holds(node):
            self.waiting.discard(node)
            self.times_ms.append((self._cluster.now_us - self._begin_us) / 1000)

    def finish(self, limit_ms: int) -> float | None:
        """Runs the simulation until the awaited condition has become true on every watched node.

        Returns the milliseconds that the slowest node took, or None if `limit_ms` passes first.
        """
        self._cluster.run_until(lambda: not self.waiting, limit_ms)
        self._cluster.on_input = None
        return None if self.waiting else max(self.times_ms, default=0.0)


def idle(case: Case) -> Outcome:
    """Measures the bus traffic per node of an idle cluster."""
    return idle_outcome(case, case.formed_cluster(), case.duration_ms or IDLE_MS)


def idle_outcome(case: Case, cluster: BusSimulation, duration_ms: int) -> Outcome:
    cluster.traffic.clear()
    cluster.run(duration_ms)
    node_seconds = case.nodes * duration_ms / 1000
    figures: dict[str, float | None] = {
        "bytes_per_node_s": cluster.traffic.bytes.total() / node_seconds,
        "messages_per_node_s": cluster.traffic.messages.total() / node_seconds,
    }
    return outcome_of(case, cluster, figures)


def rumor(case: Case, dead_share: float = 0) -> Outcome:
    """Measures the time and the number of messages needed to spread one node's update to all live ones."""
    cluster, origin, others = case.cluster_with_dead_nodes(dead := int(case.nodes * dead_share))
    subject, before = origin.core.me.node_id, origin.core.me.incarnation
    arrivals = Arrivals(cluster, others, lambda node: node.core.peers[subject].incarnation > before)
    sent = 0

    def count(_: SimNode, effect: Send) -> None:
        nonlocal sent
        message = effect.message
        if isinstance(message, Rumors):
            sent += any(rumor.fact.node_id == subject for rumor in message.rumors)

    cluster.on_send = count
    cluster.set_hostname(origin.name, "said.something.new")
    last_ms = arrivals.finish(case.wait_limit_ms)
    if not dead:
        # Keep running to count retransmissions after lost acks. This is skipped with dead nodes, because the
        # traffic is then soon dominated by their failure detection.
        cluster.run(case.node_timeout_ms // 2)
    figures = {"last_ms": last_ms, "messages_per_node": sent / case.nodes}
    return outcome_of(case, cluster, figures, arrivals.times_ms)


def crash(case: Case) -> Outcome:
    """Kills a primary and measures the time until every live node has marked it FAIL."""
    cluster = case.formed_cluster()
    victim = cluster.rng.choice([node for node in cluster.running() if not node.core.me.is_replica])
    cluster.kill(victim.name)
    cluster.traffic.clear()
    dead = {victim.core.me.node_id}
    arrivals = Arrivals(cluster, cluster.running(), lambda node: _all_fail(node, dead))
    last_ms = arrivals.finish(case.wait_limit_ms)
    figures = {"first_ms": min(arrivals.times_ms, default=None), "last_ms": last_ms}
    figures["false_fails"] = false_fails(cluster)
    return outcome_of(case, cluster, figures, arrivals.times_ms)


def failover(case: Case) -> Outcome:
    """Kills a primary that has a replica, and measures the time until every live node knows the new owner of
    its slots.
    """
    cluster = case.formed_cluster()
    replica = cluster.rng.choice([node for node in cluster.running() if node.core.me.is_replica])
    victim = cluster.by_id[replica.core.me.primary_id or ""].core.me
    successors, slots = tuple(replica.core.members.replica_index.of(victim.node_id)), victim.owned
    cluster.kill(cluster.name_of(victim.node_id))
    cluster.traffic.clear()

    def knows_successor(node: SimNode) -> bool:
        return any(node.core.peers.peek(each).owned == slots for each in successors)

    arrivals = Arrivals(cluster, cluster.running(), knows_successor)
    last_ms = arrivals.finish(case.wait_limit_ms)
    figures = {"first_ms": min(arrivals.times_ms, default=None), "last_ms": last_ms}
    return outcome_of(case, cluster, figures, arrivals.times_ms)


def false_fails(cluster: CoreCluster) -> int:
    """Counts false failure detections: the pairs of running nodes in which the first has marked the second
    FAIL.
    """
    living = {node.core.me.node_id for node in cluster.running()}
    return sum(
        peer.failed and peer.node_id in living
        for node in cluster.running()
        for peer in node.core.members.failing.values()
    )


def heal(case: Case) -> Outcome:
    """Partitions the cluster, changes state in each half, and measures the time to converge after healing.

    Large clusters start already partitioned, because simulating the split is quadratic in the number of
    nodes.
    """
    if case.nodes > SIMULATED_SPLIT_NODES_MAX:
        cluster = case.empty_cluster()
        halves = cluster.load_partitioned(case.nodes, case.primary_count)
    else:
        cluster = case.formed_cluster()
        names = cluster.rng.sample(list(cluster.nodes), len(cluster.nodes))
        halves = names[: len(names) // 2], names[len(names) // 2 :]
        cluster.split(*halves)
    cluster.run(SPLIT_MS)
    for half in halves:
        cluster.set_hostname(half[0], "seen.by.half")
    cluster.run(200)
    views_before = len(cluster.views)
    cluster.heal()
    cluster.traffic.clear()
    took_ms = cluster.run_until(lambda: len(cluster.views) == 1, case.wait_limit_ms)
    figures = {"views_before": float(views_before), "last_ms": took_ms}
    return outcome_of(case, cluster, figures)


def shards(case: Case) -> Outcome:
    """Measures a mass failover: kills the largest possible minority of the primaries at once.

    Reports the time until all nodes have marked them FAIL, and until all slots are served again.
    """
    cluster = case.formed_cluster()
    primaries = [node for node in cluster.nodes.values() if not node.core.me.is_replica]
    victims = cluster.rng.sample(primaries, (len(primaries) - 1) // 2)
    for node in victims:
        cluster.kill(node.name)
    cluster.traffic.clear()
    dead = {node.core.me.node_id for node in victims}
    candidates = {
        node: node.core.me.primary_id for node in cluster.running() if node.core.me.primary_id in dead
    }
    orphaned = set(candidates.values())
    begin_us = cluster.now_us
    all_fail = Arrivals(cluster, cluster.running(), lambda node: _all_fail(node, dead))
    served: list[float] = []

    def on_input(node: SimNode) -> None:
        all_fail.check(node)
        if candidates.get(node) in orphaned and not node.core.me.is_replica and any(node.core.serving):
            orphaned.remove(candidates[node])
            served.append((cluster.now_us - begin_us) / 1000)

    cluster.on_input = on_input
    cluster.run_until(lambda: not orphaned and not all_fail.waiting, case.wait_limit_ms)
    figures = {
        "fail_last_ms": None if all_fail.waiting else max(all_fail.times_ms),
        "served_last_ms": None if orphaned else max(served),
        "false_fails": false_fails(cluster),
    }
    return outcome_of(case, cluster, figures, served)


def _all_fail(node: SimNode, dead: set[str]) -> bool:
    unreachable = node.core.members.failing
    if len(unreachable) < len(dead):
        return False
    return all(node_id in unreachable and unreachable[node_id].failed for node_id in dead)


def pauses(case: Case) -> Outcome:
    """Measures false failure detections while about `paused_share` of the nodes are paused at any time.

    Each pause is shorter than half the node timeout, so no node should be marked FAIL. The result counts the
    pairs (observer, node) for which that happened anyway, and the replicas that were promoted.
    """
    cluster = case.formed_cluster()
    end_ms = cluster.now_ms + (case.duration_ms or 600_000)
    wrong: set[tuple[str, str]] = set()
    replicas = [node for node in cluster.running() if node.core.me.is_replica]

    def on_input(node: SimNode) -> None:
        for peer in node.core.members.failing.values():
            if peer.failed:
                wrong.add((node.name, peer.node_id))

    def pause(name: str) -> None:
        length_ms = cluster.rng.randrange(1, max(2, case.node_timeout_ms // 2))
        cluster.stop(name)
        cluster.call_later(length_ms, cluster.resume, name)

    mean_ms = case.node_timeout_ms // 4
    every_ms = max(1, round(mean_ms / (case.nodes * case.paused_share)))
    cluster.on_input = on_input
    while cluster.now_ms < end_ms:
        pause(cluster.rng.choice(cluster.running()).name)
        cluster.run(every_ms)
    promoted = sum(not node.core.me.is_replica for node in replicas)
    return outcome_of(case, cluster, {"false_fails": len(wrong), "failovers": promoted})


def outcome_of(
    case: Case, cluster: BusSimulation, figures: dict[str, float | None], times_ms: list[float] | None = None
) -> Outcome:
    figures["events"] = cluster.events
    traffic = cluster.traffic
    return Outcome(case, figures, times_ms or [], dict(traffic.bytes), dict(traffic.messages))


MEASURES: dict[str, Callable[[Case], Outcome]] = {
    "idle": idle,
    "rumor": rumor,
    "rumor-with-dead": partial(rumor, dead_share=DEAD_SHARE),
    "crash": crash,
    "failover": failover,
    "heal": heal,
    "shards": shards,
    "pauses": pauses,
}
