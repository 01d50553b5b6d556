"""Work that takes long, done in the loop a little at a time: clients are not to wait until a million keys
have expired, or have been thrown away.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator

from starling.cluster.node.world import World
from starling.cluster.store.clock import Clock

SLICE_NS = 1_000_000
REST_MS = 3
"""Between two slices: all jobs together take a quarter of the time at the most, as active expiry does in
Redis."""


class Background:
    """Jobs that take turns; each step of a job is short. `settle` is called behind each slice, for what the
    jobs have written."""

    def __init__(self, world: World, clock: Clock, settle: Callable[[], None]) -> None:
        self._world = world
        self._clock = clock
        self._settle = settle
        self._jobs: deque[Iterator[object]] = deque()
        self._is_due = False

    def add(self, job: Iterator[object]) -> None:
        """Goes through it."""
        self._jobs.append(job)
        self._go_on_at(self._world.now_ms())

    def stop(self) -> None:
        """Nothing more is done."""
        self._jobs.clear()

    def _go_on_at(self, when_ms: int) -> None:
        if not self._is_due:
            self._is_due = True
            self._world.call_at(when_ms, self._go_on)

    def _go_on(self) -> None:
        self._is_due = False
        if not self._jobs:
            return
        self._clock.refresh()
        job = self._jobs.popleft()  # one that fails is not to be tried again
        end_ns = self._world.stopwatch_ns() + SLICE_NS
        try:
            for _ in job:
                if self._world.stopwatch_ns() > end_ns:
                    self._jobs.append(job)
                    break
        except Exception as error:
            self._world.report_error("a background job", error)
        finally:
            if self._jobs:
                self._go_on_at(self._world.now_ms() + REST_MS)
            self._settle()
