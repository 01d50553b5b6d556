"""The network of the gossip simulator, with delay, loss, duplication, reordering and partitions.

Datagrams can be lost, duplicated and reordered. Reliable messages behave as over TCP: each pays for a
handshake, a lost segment adds a retransmission delay, a partition delays delivery until it heals, and
messages between two nodes arrive in order.
"""

from __future__ import annotations

import random
from collections.abc import Collection
from dataclasses import dataclass

RETRANSMIT_US = 200_000
_RETRANSMITS_MAX = 75
_REORDER_LATENCIES_MAX = 10


@dataclass(slots=True)
class LinkConditions:
    """The current quality of all links. `loss`, `duplication` and `reordering` are probabilities."""

    latency_us: int = 1000
    jitter_us: int = 0
    loss: float = 0.0
    duplication: float = 0.0
    reordering: float = 0.0


class CoreNetwork:
    """A simulated network that decides whether and when each cluster bus message arrives. Nodes are
    identified by name.
    """

    def __init__(self, rng: random.Random, conditions: LinkConditions) -> None:
        self.conditions = conditions
        self._rng = rng
        self._side: dict[str, int] = {}
        self._one_way: set[tuple[str, str]] = set()
        self._flapping: dict[frozenset[str], int] = {}
        self._filtered: set[str] = set()
        self._streams: dict[tuple[str, str], int] = {}

    # Faults

    def split(self, *sides: Collection[str]) -> None:
        """Partitions the network into these sides. Nodes that are not listed form one more side."""
        self._side = {name: number for number, side in enumerate(sides, 1) for name in side}

    def cut(self, source: str, target: str) -> None:
        """Blocks traffic from `source` to `target`. The opposite direction still works."""
        self._one_way.add((source, target))

    def flap(self, one: str, other: str, period_ms: int) -> None:
        """Makes the link between two nodes alternate between up and down every `period_ms`."""
        self._flapping[frozenset((one, other))] = period_ms * 1000

    def filter(self, names: Collection[str]) -> None:
        """Blocks datagrams to and from these nodes, like a firewall that allows only TCP."""
        self._filtered.update(names)

    def heal(self) -> None:
        """Restores full connectivity: removes all partitions, one-way blocks, flapping links and UDP
        blocks.
        """
        self._side = {}
        self._one_way.clear()
        self._flapping.clear()
        self._filtered.clear()

    def is_cut(self, source: str, target: str, now_us: int) -> bool:
        """Returns whether traffic from `source` to `target` is blocked at this time."""
        if self._side and self._side.get(source, 0) != self._side.get(target, 0):
            return True
        if self._one_way and (source, target) in self._one_way:
            return True
        period_us = self._flapping.get(frozenset((source, target))) if self._flapping else None
        return period_us is not None and now_us // period_us % 2 == 1

    # Transport

    def delay_us(self) -> int:
        """Draws a random transit time for one packet."""
        conditions = self.conditions
        delay_us = conditions.latency_us
        if conditions.jitter_us:
            delay_us += int(conditions.jitter_us * self._rng.random())
        if conditions.reordering and self._rng.random() < conditions.reordering:
            delay_us += int(_REORDER_LATENCIES_MAX * conditions.latency_us * self._rng.random())
        return delay_us

    def datagram_us(self, source: str, target: str, now_us: int) -> list[int]:
        """Returns a datagram's arrival times: none if it is lost, two if it is duplicated."""
        conditions = self.conditions
        if conditions.loss and self._rng.random() < conditions.loss:
            return []
        if self.is_cut(source, target, now_us) or not self._filtered.isdisjoint((source, target)):
            return []
        if conditions.duplication and self._rng.random() < conditions.duplication:
            return [now_us + self.delay_us(), now_us + self.delay_us()]
        return [now_us + self.delay_us()]

    def stream_us(self, source: str, target: str, now_us: int) -> int | None:
        """Returns the arrival time of a message sent over simulated TCP, or None if all its retransmissions
        fail.
        """
        when_us = now_us + 2 * self.conditions.latency_us
        for _ in range(_RETRANSMITS_MAX):
            cut = self.is_cut(source, target, when_us) or self.is_cut(target, source, when_us)
            if not cut and self._rng.random() >= self.conditions.loss:
                arrives_us = max(when_us + self.delay_us(), self._streams.get((source, target), 0))
                self._streams[(source, target)] = arrives_us
                return arrives_us
            when_us += RETRANSMIT_US
        return None
