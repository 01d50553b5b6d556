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
PART_NS = 20_000
"""Waiting input interrupts a time slice of background work, after a part of at least this length. On a busy
node, the parts grow with the time between them, so that the jobs still get their share.
"""
CATCH_UP_NS_MAX = 50_000_000
"""Jobs that clients wait for get as much time as other work has taken since their last slice, up to this.
With one slice in each iteration of the event loop, slow requests or a slot migration would starve them.
"""


class Background:
    """Runs background jobs, such as active expiry, round-robin in short time slices. A job is an iterator
    whose steps are short. The `after_slice` callback runs whenever a job pauses, to flush its writes to
    the AOF.
    """

    def __init__(self, world: World, clock: Clock, after_slice: Callable[[], None]) -> None:
        self._paced = _PacedQueue(world, clock, after_slice)
        self._awaited = _AwaitedQueue(world, clock, after_slice)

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
    """Jobs take turns, with one time slice each. Subclasses decide when to run them."""

    def __init__(self, world: World, clock: Clock, after_slice: Callable[[], None]) -> None:
        self._world = world
        self._clock = clock
        self._after_slice = after_slice
        self._jobs: deque[Iterator[object]] = deque()
        self._is_scheduled = False
        self._due_ns = 0
        self._left_ns = SLICE_NS
        """What remains of the first job's time slice."""

    def add(self, job: Iterator[object]) -> None:
        self._jobs.append(job)
        self._schedule(0)

    def stop(self) -> None:
        self._jobs.clear()

    def _schedule(self, rest_ms: int) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            # A timer can be a millisecond late without any other work.
            self._due_ns = self._world.stopwatch_ns() + (rest_ms and rest_ms + 1) * 1_000_000
            self._world.call_at(self._world.now_ms() + rest_ms, self._run)

    def _run(self) -> None:
        rest_ms = 0
        try:
            if self._jobs:
                rest_ms = self._work(max(0, self._world.stopwatch_ns() - self._due_ns))
        finally:
            self._is_scheduled = False
            if self._jobs:
                self._schedule(rest_ms)

    def _work(self, others_ns: int) -> int:
        """Runs jobs after other work has delayed them by `others_ns`. Returns how many ms to rest."""
        raise NotImplementedError

    def _run_job(self, duration_ns: int) -> None:
        """Continues the first job to the end of its time slice, or until input waits after `duration_ns`."""
        self._clock.refresh()
        job = self._jobs.popleft()  # Removed first, so that a job that raises is not retried.
        left_ns, self._left_ns = self._left_ns, SLICE_NS
        began_ns = self._world.stopwatch_ns()
        try:
            for _ in job:
                spent_ns = self._world.stopwatch_ns() - began_ns
                if spent_ns > left_ns:
                    self._jobs.append(job)
                    break
                if spent_ns > duration_ns and self._world.has_input():
                    self._jobs.appendleft(job)
                    self._left_ns = left_ns - spent_ns
                    break
        except Exception as error:
            self._world.report_error("a background job", error)
        finally:
            self._after_slice()


class _AwaitedQueue(_Queue):
    def _work(self, others_ns: int) -> int:
        end_ns = self._world.stopwatch_ns() + min(others_ns, CATCH_UP_NS_MAX) - SLICE_NS
        while self._jobs:
            self._run_job(SLICE_NS)
            if self._world.stopwatch_ns() >= end_ns:
                break
        return 0


class _PacedQueue(_Queue):
    _others_ns = 0
    """The time that other work has had during this slice. It counts toward the rest after it."""

    def _work(self, others_ns: int) -> int:
        self._others_ns += others_ns
        self._run_job(max(PART_NS, others_ns // REST_MS))
        if self._left_ns < SLICE_NS:
            return 0
        others_ms, self._others_ns = self._others_ns // 1_000_000, 0
        return max(0, REST_MS - others_ms)
