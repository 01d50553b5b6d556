"""Runs long jobs on the event loop in short time slices, so that clients do not have to wait while a million
keys are expired or freed.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator

from starling.cluster.node.world import World
from starling.cluster.store.clock import Clock

SLICE_NS = 1_000_000
REST_MS = 3
"""The pause between two 1 ms time slices of background work. It limits all background jobs together to 25% of
the time, like active expiry in Redis.
"""
CATCH_UP_NS_MAX = 50_000_000
"""Jobs that clients wait for get as much time as other work has taken since their last slice, up to this.
With one slice in each iteration of the event loop, slow requests or a slot migration would starve them.
"""


class Background:
    """Runs background jobs, such as active expiry, round-robin in short time slices. A job is an iterator
    whose steps are short. The `after_slice` callback runs after each slice, to flush the jobs' writes to the
    AOF.
    """

    def __init__(self, world: World, clock: Clock, after_slice: Callable[[], None]) -> None:
        self._paced = _Queue(world, clock, after_slice, REST_MS)
        self._awaited = _Queue(world, clock, after_slice, 0)

    def add(self, job: Iterator[object], *, is_awaited: bool = False) -> None:
        """Schedules a job, which runs until its iterator is exhausted. The jobs that clients wait for run
        in each iteration of the event loop, without a pause.
        """
        (self._awaited if is_awaited else self._paced).add(job)

    def stop(self) -> None:
        """Discards all unfinished jobs."""
        self._paced.stop()
        self._awaited.stop()


class _Queue:
    def __init__(self, world: World, clock: Clock, after_slice: Callable[[], None], rest_ms: int) -> None:
        self._rest_ms = rest_ms
        self._world = world
        self._clock = clock
        self._after_slice = after_slice
        self._jobs: deque[Iterator[object]] = deque()
        self._is_scheduled = False
        self._scheduled_ns = 0

    def add(self, job: Iterator[object]) -> None:
        self._jobs.append(job)
        self._schedule(self._world.now_ms())

    def stop(self) -> None:
        self._jobs.clear()

    def _schedule(self, when_ms: int) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            if not self._rest_ms:
                self._scheduled_ns = self._world.stopwatch_ns()
            self._world.call_at(when_ms, self._run)

    def _run(self) -> None:
        end_ns = 0
        if not self._rest_ms:
            now_ns = self._world.stopwatch_ns()
            end_ns = now_ns + min(now_ns - self._scheduled_ns, CATCH_UP_NS_MAX) - SLICE_NS
        try:
            while self._jobs:
                self._run_slice()
                if not end_ns or self._world.stopwatch_ns() >= end_ns:
                    break
        finally:
            self._is_scheduled = False
            if self._jobs:
                self._schedule(self._world.now_ms() + self._rest_ms)

    def _run_slice(self) -> None:
        self._clock.refresh()
        job = self._jobs.popleft()  # Removed first, so that a job that raises is not retried.
        end_ns = self._world.stopwatch_ns() + SLICE_NS
        try:
            for _ in job:
                if self._world.stopwatch_ns() > end_ns:
                    self._jobs.append(job)
                    break
        except Exception as error:
            self._world.report_error("a background job", error)
        finally:
            self._after_slice()
