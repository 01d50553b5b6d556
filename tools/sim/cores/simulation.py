"""The event loop that the core simulator shares with the model of Redis's cluster bus."""

from __future__ import annotations

import heapq
import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from starling.tools.sim.cores.network import CoreNetwork, LinkConditions


@dataclass(slots=True)
class Traffic:
    """Counts the messages and bytes sent, by message type."""

    messages: Counter[str] = field(default_factory=Counter)
    bytes: Counter[str] = field(default_factory=Counter)

    def clear(self) -> None:
        self.messages.clear()
        self.bytes.clear()


class BusSimulation:
    """A network and a queue of events in virtual time."""

    def __init__(self, rng: random.Random, conditions: LinkConditions, now_us: int) -> None:
        self.rng = rng
        self.network = CoreNetwork(rng, conditions)
        self.traffic = Traffic()
        self.now_us = now_us
        self.events = 0
        self._heap: list[tuple[int, int, Callable[..., object], tuple[object, ...]]] = []
        self._count = 0

    @property
    def now_ms(self) -> int:
        """The simulation time in milliseconds. The clocks of individual nodes can drift from it."""
        return self.now_us // 1000

    def run(self, duration_ms: int) -> None:
        self.run_until(lambda: False, duration_ms)

    def run_until(self, condition: Callable[[], bool], limit_ms: int) -> int | None:
        """Runs until the condition holds. Returns the elapsed milliseconds, or None after `limit_ms`."""
        start_us = self.now_us
        end_us = start_us + limit_ms * 1000
        heap, pop = self._heap, heapq.heappop
        while not condition():
            if not heap or heap[0][0] > end_us:
                self.now_us = max(self.now_us, end_us)
                return None
            self.now_us, _, action, arguments = pop(heap)
            self.events += 1
            action(*arguments)
        return (self.now_us - start_us) // 1000

    def call_later(self, delay_ms: int, action: Callable[..., object], *arguments: object) -> None:
        self._push(self.now_us + delay_ms * 1000, action, arguments)

    def _push(self, when_us: int, action: Callable[..., object], arguments: tuple[object, ...]) -> None:
        self._count += 1
        heapq.heappush(self._heap, (when_us, self._count, action, arguments))
