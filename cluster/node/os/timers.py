"""The monotonic clock and the timers of `OsWorld`. node/world.py documents the methods."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

from starling.cluster.node.os.poller import Poller
from starling.cluster.store.clock import Clock


class Timers:
    """Runs callbacks on the event loop. `out_of_memory` is called if one cannot be scheduled."""

    def __init__(self, poller: Poller, unix_ms: int, out_of_memory: Callable[[], None]) -> None:
        self.poller = poller
        self.out_of_memory = out_of_memory
        self._clock = Clock(0, time.perf_counter_ns)
        self._epoch_ms = unix_ms - self._clock.stopwatch_ns() // 1_000_000
        self._now_ms, self._elapsed_ms = self._epoch_ms, 0

    def now_ms(self) -> int:
        elapsed_ms = self._clock.stopwatch_ns() // 1_000_000
        if elapsed_ms != self._elapsed_ms:  # Within a millisecond, all requests share one integer object.
            self._now_ms, self._elapsed_ms = self._epoch_ms + elapsed_ms, elapsed_ms
        return self._now_ms

    def call_at(self, when_ms: int, callback: Callable[[], None]) -> OsTimer:
        return OsTimer(self, when_ms, callback)

    def call_soon(self, callback: Callable[[], None]) -> None:
        if self.poller.is_in_batch:
            self.poller.after_batch.append(callback)
        else:
            OsTimer(self, 0, callback)

    def run_cycle(self, callback: Callable[[], None]) -> None:
        """Runs a callback of the event loop, and counts it as a cycle."""
        began_ns = self._clock.stopwatch_ns()
        callback()
        self.poller.statistics.add_cycle(self._clock.stopwatch_ns() - began_ns)


class OsTimer:
    """A timer that never fires early. It is set again if the event loop calls it too soon."""

    def __init__(self, timers: Timers, when_ms: int, callback: Callable[[], None]) -> None:
        self._timers = timers
        self._when_ms = when_ms
        self._callback = callback
        self._handle: asyncio.Handle | None = None
        self._arm()

    def cancel(self) -> None:
        if self._handle is not None:
            self._handle.cancel()

    def _arm(self) -> None:
        delay_ms, loop = self._when_ms - self._timers.now_ms(), self._timers.poller.loop
        try:
            self._handle = (
                loop.call_later(delay_ms / 1000, self._fire) if delay_ms > 0 else loop.call_soon(self._fire)
            )
        except MemoryError:
            self._timers.out_of_memory()

    def _fire(self) -> None:
        # Break the reference cycle, which would keep the callback alive until a garbage collection.
        self._handle = None
        if self._timers.now_ms() < self._when_ms:
            self._arm()
        else:
            self._timers.run_cycle(self._callback)
