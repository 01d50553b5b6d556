"""Long scripts give way to the event loop: each runs in slices of a few milliseconds.

Scripts run in a greenlet of their own, on the loop's thread. One that has used up its slice switches back to
the loop in the middle of whatever it does, and goes on with the loop's next turn. So the cluster bus is
answered, and others may ask for the script to be killed.

The greenlet begins deep in the stack, below where the loop's calls go: greenlets that overlap there have
their part of the stack copied at each switch.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from greenlet import getcurrent, greenlet

SLICE_NS = 5_000_000
_FRAMES_BETWEEN = 150

GAVE_WAY: Final = object()


class TimeSlicer:
    """Runs jobs, one at a time. `soon` calls back with the loop's next turn."""

    def __init__(self, stopwatch_ns: Callable[[], int], soon: Callable[[Callable[[], None]], None]) -> None:
        self._stopwatch_ns = stopwatch_ns
        self._soon = soon
        self._worker: greenlet | None = None
        self._results: list[Any] = []
        self._ends_ns = 0
        self._done: Callable[[Any], None]

    def run(self, job: Callable[[], Any], done: Callable[[Any], None]) -> Any:
        """The job's result; or GAVE_WAY, and `done` is called with the result later."""
        if self._worker is None:
            self._worker = greenlet(partial(_work, self._results))
            _call_deep(_FRAMES_BETWEEN, self._worker.switch)
        self._ends_ns = self._stopwatch_ns() + SLICE_NS
        if self._worker.switch(job) is GAVE_WAY:
            self._done = done
            self._soon(self._resume)
            return GAVE_WAY
        return self._results.pop()

    def _resume(self) -> None:
        assert self._worker is not None
        self._ends_ns = self._stopwatch_ns() + SLICE_NS
        if self._worker.switch(None) is GAVE_WAY:
            self._soon(self._resume)
        else:
            self._done(self._results.pop())

    def is_over(self) -> bool:
        """Whether the running job has used up its slice."""
        return self._stopwatch_ns() >= self._ends_ns

    def yield_to_loop(self) -> None:
        """For the running job: returns when it may go on."""
        parent = getcurrent().parent
        assert parent is not None
        parent.switch(GAVE_WAY)


def _work(results: list[Any]) -> None:
    """The greenlet's life: each switch to it brings a job, whose result it puts into `results`: as an
    argument of the switch back it would stay until the next job. Nor does it keep a job: what a greenlet
    refers to, Python's collector does not see."""
    while True:
        parent = getcurrent().parent
        assert parent is not None
        results.append(parent.switch(None)())


def _call_deep(frames: int, call: Callable[[], object]) -> int:
    """With so many frames of C's stack in between: sorted() calls its key from C."""
    if frames:
        sorted([frames], key=lambda left: _call_deep(left - 1, call))
    else:
        call()
    return frames
