"""The monotonic clock and the timers of `OsWorld`. node/world.py documents the methods."""

from __future__ import annotations

import time
from collections.abc import Callable

from starling.cluster.node.os.timer_queue import OsTimer, TimerQueue
from starling.cluster.store.clock import Clock


class Timers:
    """Runs callbacks on the event loop. `out_of_memory` is called if one cannot be scheduled."""

    def __init__(self, queue: TimerQueue, unix_ms: int, out_of_memory: Callable[[], None]) -> None:
        self._queue = queue
        self.poller = self._queue.poller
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
        timer = OsTimer(self._queue, callback)
        try:
            if when_ms > self.now_ms():
                self._queue.add((when_ms - self._epoch_ms) * 1_000_000, timer)
            else:
                self.poller.loop.call_soon(timer.fire)
        except MemoryError:
            self.out_of_memory()
        return timer

    def call_soon(self, callback: Callable[[], None]) -> None:
        if self.poller.is_in_batch:
            self.poller.after_batch.append(callback)
        else:
            self.call_at(0, callback)
