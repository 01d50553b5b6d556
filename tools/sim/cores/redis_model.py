"""A model of the Redis 7.0 cluster bus, used as the baseline for Starling's gossip measurements.

The model follows the cluster specification and traffic observed from a real cluster:

- Nodes form a full mesh of TCP links, and each runs its cron ten times per second.
- Once per second, a node picks five random peers and pings the one with the oldest pong. It also pings every
  peer whose last pong is older than half the node timeout.
- A message has a 2256-byte header and 104-byte gossip sections. The sections cover about a tenth of the nodes
  (at least three) plus all PFAIL nodes. A recent pong time in a section saves the receiver a ping.
- A PFAIL flag from a primary is a failure report. A node that flags the peer PFAIL itself and has reports
  from a majority of the primaries marks it FAIL and broadcasts that.

Source: https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/
"""

from __future__ import annotations

import random
from dataclasses import dataclass, field

from starling.tools.sim.cores.measure import IDLE_MS, Case, Outcome, idle_outcome, outcome_of
from starling.tools.sim.cores.simulation import BusSimulation

HEADER_BYTES = 2256
SECTION_BYTES = 104
FAIL_BYTES = HEADER_BYTES + 40
_CRON_US = 100_000
_TRIES = 3

_Section = tuple[int, int, bool]
"""One gossip entry of a Redis ping or pong: (node number, time of its last pong in seconds, is PFAIL or
FAIL).
"""


@dataclass(eq=False, slots=True)
class RedisNode:
    """One modelled Redis node.

    `pong_received_us` has the last pong time of each peer, and `ping_sent_us` the send time of each
    unanswered ping.
    """

    number: int
    pong_received_us: list[int]
    ping_sent_us: dict[int, int] = field(default_factory=dict)
    pfail: set[int] = field(default_factory=set)
    fail: set[int] = field(default_factory=set)
    reports: dict[int, dict[int, int]] = field(default_factory=dict)
    cron_runs: int = 0
    is_alive: bool = True


class RedisBusModel(BusSimulation):
    """Simulates the ping, pong and FAIL traffic of a running Redis cluster, as a baseline for Starling's
    gossip.
    """

    def __init__(self, case: Case) -> None:
        super().__init__(random.Random(f"heartbeats {case.seed}"), case.conditions(), 0)
        self.count = case.nodes
        self.primaries = case.primary_count
        self._timeout_us = case.node_timeout_ms * 1000
        self._section_count = min(max(3, self.count // 10), self.count - 2)
        self.nodes = []
        for number in range(self.count):
            self.rng.randrange(self._timeout_us // 2)  # Without this draw, every seed's result would change.
            # Spread the last pong times, as in a cluster that has been running for a while.
            node = RedisNode(number, [-self.rng.randrange(self._timeout_us // 2) for _ in range(self.count)])
            self.nodes.append(node)
            self._push(self.rng.randrange(_CRON_US), self._cron, (node,))

    def _cron(self, node: RedisNode) -> None:
        if not node.is_alive:
            return
        self._push(self.now_us + _CRON_US, self._cron, (node,))
        node.cron_runs += 1
        if node.cron_runs % 10 == 0:
            some = [self.rng.randrange(self.count) for _ in range(5)]
            idle = [other for other in some if other != node.number and other not in node.ping_sent_us]
            if idle:
                self._ping(node, min(idle, key=node.pong_received_us.__getitem__))
        late_us = self.now_us - self._timeout_us // 2
        for other, pong_received_us in enumerate(node.pong_received_us):
            if pong_received_us < late_us and other != node.number and other not in node.ping_sent_us:
                self._ping(node, other)
        for other, ping_sent_us in node.ping_sent_us.items():
            if self.now_us - ping_sent_us > self._timeout_us and other not in node.pfail | node.fail:
                node.pfail.add(other)
                self._mark_failed_if_quorum(node, other)

    def _ping(self, node: RedisNode, other: int) -> None:
        node.ping_sent_us[other] = self.now_us
        self._send(node, other, "ping")

    def _send(self, node: RedisNode, other: int, kind: str) -> None:
        sections = self._sections(node, other)
        self._transmit(node, other, kind, HEADER_BYTES + SECTION_BYTES * len(sections), sections)

    def _transmit(self, node: RedisNode, other: int, kind: str, size: int, content: object) -> None:
        self.traffic.messages[kind] += 1
        self.traffic.bytes[kind] += size
        when_us = self.network.stream_us(str(node.number), str(other), self.now_us)
        if when_us is not None:
            # Redis keeps its links open, so subtract the TCP handshake.
            when_us -= 2 * self.network.conditions.latency_us
            self._push(when_us, self._arrive, (self.nodes[other], node.number, kind, content))

    def _sections(self, node: RedisNode, other: int) -> list[_Section]:
        chosen: dict[int, _Section] = {}
        bad = node.pfail | node.fail
        for _ in range(_TRIES * self._section_count):
            if len(chosen) >= self._section_count:
                break
            number = self.rng.randrange(self.count)
            if number not in (node.number, other) and number not in node.pfail:
                chosen[number] = (number, node.pong_received_us[number] // 1_000_000, number in bad)
        for number in node.pfail:
            chosen[number] = (number, node.pong_received_us[number] // 1_000_000, True)
        return list(chosen.values())

    def _arrive(self, node: RedisNode, source: int, kind: str, content: list[_Section] | int) -> None:
        if not node.is_alive:
            return
        if isinstance(content, int):
            self._mark_failed(node, content)
            return
        if kind == "ping":
            self._send(node, source, "pong")
        else:
            node.ping_sent_us.pop(source, None)
            node.pong_received_us[source] = self.now_us
            node.pfail.discard(source)
        self._process_sections(node, source, content)

    def _process_sections(self, node: RedisNode, source: int, sections: list[_Section]) -> None:
        votes = source < self.primaries
        for number, second, is_bad in sections:
            if number == node.number:
                continue
            if is_bad and votes:
                node.reports.setdefault(number, {})[source] = self.now_us
                self._mark_failed_if_quorum(node, number)
            elif not is_bad:
                if votes and number in node.reports:
                    node.reports[number].pop(source, None)
                pong_received_us = second * 1_000_000
                if (
                    pong_received_us > node.pong_received_us[number]
                    and number not in node.ping_sent_us
                    and number not in node.pfail
                    and not node.reports.get(number)
                ):
                    node.pong_received_us[number] = pong_received_us

    def _mark_failed_if_quorum(self, node: RedisNode, number: int) -> None:
        if number not in node.pfail or number in node.fail:
            return
        valid_us = self.now_us - 2 * self._timeout_us
        reports = node.reports.get(number, {})
        votes = sum(reported_us >= valid_us for reported_us in reports.values()) + (
            node.number < self.primaries
        )
        if votes > self.primaries // 2:
            self._mark_failed(node, number)
            for other in range(self.count):
                if other != node.number:
                    self._transmit(node, other, "fail", FAIL_BYTES, number)

    def _mark_failed(self, node: RedisNode, number: int) -> None:
        if number != node.number:
            node.pfail.discard(number)
            node.fail.add(number)


def idle(case: Case) -> Outcome:
    """Measures the bus traffic per node of an idle Redis cluster."""
    model = RedisBusModel(case)
    # Warm up: the ages of the last pongs take a few node timeouts to reach a steady state.
    model.run(max(5000, 2 * case.node_timeout_ms))
    return idle_outcome(case, model, case.duration_ms or max(IDLE_MS, case.node_timeout_ms))


def crash(case: Case) -> Outcome:
    """Kills a Redis primary and measures the time until every live node has marked it FAIL."""
    model = RedisBusModel(case)
    model.run(max(2500, case.node_timeout_ms))
    victim = model.rng.randrange(model.primaries)
    model.nodes[victim].is_alive = False
    model.traffic.clear()
    waiting = {node for node in model.nodes if node.is_alive}
    begin_us = model.now_us
    times_ms: list[float] = []

    def all_know() -> bool:
        informed = [node for node in waiting if victim in node.fail]
        waiting.difference_update(informed)
        times_ms.extend([(model.now_us - begin_us) / 1000] * len(informed))
        return not waiting

    model.run_until(all_know, case.wait_limit_ms)
    figures: dict[str, float | None] = {
        "first_ms": min(times_ms, default=None),
        "last_ms": None if waiting else max(times_ms),
    }
    return outcome_of(case, model, figures, times_ms)
