"""A deterministic event loop with virtual time, a seeded random generator and a hash of the event trace."""

from __future__ import annotations

import hashlib
import heapq
import random
from collections.abc import Callable
from dataclasses import dataclass

START_US = 1_700_000_000_000_000
BUSY_LOOP_EVENTS = 100_000
"""After this many events at the same instant, the simulation is considered to be in a busy loop."""


class BusyLoop(Exception):
    """Events keep being scheduled with no delay, so time cannot advance. A real process would spin."""


@dataclass(slots=True)
class ScheduledEvent:
    """A callback scheduled in virtual time. `node` (where it runs) and `what` (a label) go into the event
    log.
    """

    node: str
    what: str
    action: Callable[[], object]
    cancelled: bool = False

    def cancel(self) -> None:
        self.cancelled = True


class Simulation:
    """An event loop in virtual time. The same seed and the same calls always produce the same run.

    `trace_hash()` returns a hash of the time, node and description of every event, for comparing runs.
    """

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.random = random.Random(f"simulation {seed}")
        self.now_us = START_US
        self.events = 0
        self.current = ScheduledEvent("", "", lambda: None)
        """The event that runs now, or ran last."""
        self.trace: list[str] | None = None
        self._heap: list[tuple[int, int, ScheduledEvent]] = []
        """The pending events as (time, sequence number, event). Simultaneous events run in the order they
        were scheduled.
        """
        self._number = 0
        self._hash = hashlib.sha256()
        self._events_this_instant = 0

    @property
    def now_ms(self) -> int:
        """The virtual Unix time in milliseconds."""
        return self.now_us // 1000

    def at(self, when_us: int, node: str, what: str, action: Callable[[], object]) -> ScheduledEvent:
        """Schedules an event. A time in the past is treated as now."""
        self._number += 1
        event = ScheduledEvent(node, what, action)
        heapq.heappush(self._heap, (max(when_us, self.now_us), self._number, event))
        return event

    def after(self, delay_us: int, node: str, what: str, action: Callable[[], object]) -> ScheduledEvent:
        return self.at(self.now_us + delay_us, node, what, action)

    def note(self, node: str, what: str) -> None:
        """Adds a line to the trace, the event log whose hash is used to check that two runs are identical."""
        line = f"{self.now_us} {node} {what}"
        self._hash.update(line.encode(errors="replace") + b"\n")
        if self.trace is not None:
            self.trace.append(line)

    def trace_hash(self) -> str:
        """Returns a hash of all events so far, for checking that two runs are identical."""
        return self._hash.hexdigest()

    def step(self) -> bool:
        """Runs the next event, or returns False if there is none. Raises BusyLoop if time has stopped
        advancing.
        """
        while self._heap:
            when_us, _, event = heapq.heappop(self._heap)
            if not event.cancelled:
                self._events_this_instant = self._events_this_instant + 1 if when_us == self.now_us else 0
                if self._events_this_instant > BUSY_LOOP_EVENTS:
                    raise BusyLoop(f"{event.node} at {self.now_us} us: {event.what}")
                self.now_us, self.current = when_us, event
                self.events += 1
                self.note(event.node, event.what)
                event.action()
                return True
        return False

    def run_for(self, duration_ms: int) -> None:
        """Advances virtual time by `duration_ms` and runs the events that become due."""
        end_us = self.now_us + duration_ms * 1000
        while self._heap and self._heap[0][0] <= end_us:
            if self._heap[0][2].cancelled:  # step() would go on to an event after `end_us`.
                heapq.heappop(self._heap)
            else:
                self.step()
        self.now_us = end_us

    def run_until(self, condition: Callable[[], bool], timeout_ms: int) -> bool:
        """Runs until the condition holds. Returns False if that takes longer than `timeout_ms`."""
        end_us = self.now_us + timeout_ms * 1000
        while not condition():
            if not self._heap or self._heap[0][0] > end_us:
                self.now_us = max(self.now_us, end_us)
                return condition()
            self.step()
        return True
