"""The node's timers. On a quiet node they run without an iteration of asyncio's loop, which would cost as
much as their own work.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from heapq import heapify, heappop, heappush

from starling.cluster.node.os.poller import Poller
from starling.cluster.store.clock import Clock

_LATE_NS = 5_000_000
"""If a wait ends so much too late, the process may have been stopped, and input may have arrived since."""
_CANCELLED_MIN = 100


class OsTimer:
    def __init__(self, queue: TimerQueue, callback: Callable[[], None]) -> None:
        self.queue = queue
        self.callback: Callable[[], None] | None = callback

    def cancel(self) -> None:
        if self.callback is not None:
            self.callback = None
            self.queue.cancelled += 1

    def fire(self) -> None:
        callback, self.callback = self.callback, None
        if callback is not None:
            self.queue.run_cycle(callback)


class TimerQueue:
    """Orders timers by their time on `time.perf_counter_ns()`. A timer never fires early."""

    def __init__(self, poller: Poller) -> None:
        self.poller = poller
        self.cancelled = 0
        """At most so many timers in the heap are cancelled."""
        self._clock = Clock(0, time.perf_counter_ns)
        self._heap: list[tuple[int, int, OsTimer]] = []
        self._added = self._returns_ns = 0

    def add(self, due_ns: int, timer: OsTimer) -> None:
        self._added += 1
        heappush(self._heap, (due_ns, self._added, timer))
        if due_ns < self._returns_ns:
            self.poller.return_within(due_ns - self._clock.stopwatch_ns())

    def return_within(self, wait_ns: int) -> None:
        """Shortens the current run()."""
        self._returns_ns = min(self._returns_ns, self._clock.stopwatch_ns() + wait_ns)
        self.poller.return_within(wait_ns)

    def run(self, wait_ns: int) -> bool:
        """Serves connections and timers for this long, or until the event loop may have something to do.

        Returns whether timers are due. The loop must then read its own descriptors before it calls
        fire_due(), or a probe could time out although its ack has arrived.
        """
        self._returns_ns = self._clock.stopwatch_ns() + wait_ns
        while True:
            ends_ns = self._next_ns(self._returns_ns)
            is_quiet = self.poller.run(ends_ns - self._clock.stopwatch_ns())
            now_ns = self._clock.stopwatch_ns()
            due_ns = self._next_ns(now_ns + 1)
            if not is_quiet or now_ns >= self._returns_ns or now_ns > due_ns + _LATE_NS:
                return due_ns <= now_ns
            self.fire_due()

    def _next_ns(self, latest_ns: int) -> int:
        """Returns the time of the first timer, but at most `latest_ns`."""
        if self.cancelled > _CANCELLED_MIN + len(self._heap) // 2:
            self._drop_cancelled()
        while self._heap:
            due_ns, _, timer = self._heap[0]
            if timer.callback is not None:
                return min(due_ns, latest_ns)
            entry = heappop(self._heap)
            if entry[2] is not timer:  # A signal handler has just added an earlier one.
                heappush(self._heap, entry)
        return latest_ns

    def _drop_cancelled(self) -> None:
        entries, self._heap, self.cancelled = self._heap, [], 0
        try:
            entries = [entry for entry in entries if entry[2].callback is not None]
        finally:  # No timer may be lost for lack of memory.
            added, self._heap = self._heap, entries
            entries.extend(added)
            heapify(entries)

    def fire_due(self) -> None:
        now_ns = self._clock.stopwatch_ns()
        while self._heap and self._heap[0][0] <= now_ns:
            timer = heappop(self._heap)[2]
            try:
                timer.fire()
            except Exception as error:
                self.poller.loop.call_exception_handler({"message": "a timer failed", "exception": error})

    def run_cycle(self, callback: Callable[[], None]) -> None:
        """Runs a callback of the event loop, and counts it as a cycle."""
        began_ns = self._clock.stopwatch_ns()
        callback()
        self.poller.statistics.add_cycle(self._clock.stopwatch_ns() - began_ns)
