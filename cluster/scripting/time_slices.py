"""Runs scripts in time slices of a few milliseconds, so that a long script does not block the event loop.

Scripts run in a separate greenlet on the loop's thread. When a slice is used up, the greenlet switches back
to the loop. The script resumes in the next loop iteration. The node thus keeps answering the cluster bus and
can receive SCRIPT KILL.

Greenlets share one C stack, and every switch must copy any region that both sides use. To avoid that copy,
the script's greenlet is started deep in the stack, beyond the frames that the loop uses.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from greenlet import getcurrent, greenlet

SLICE_NS = 5_000_000
_FRAMES_BETWEEN = 150

YIELDED: Final = object()


class TimeSlicer:
    """Runs one job at a time in a greenlet, pausing it every few milliseconds so that the event loop can run.
    The `soon` parameter is a function that schedules a callback for the next loop iteration.
    """

    def __init__(self, stopwatch_ns: Callable[[], int], soon: Callable[[Callable[[], None]], None]) -> None:
        self._stopwatch_ns = stopwatch_ns
        self._soon = soon
        self._switch: Callable[[Any], Any] | None = None
        self._results: list[Any] = []
        self._ends_ns = 0
        self._is_held = self._missed_slice = False
        self._done: Callable[[Any], None]

    def run(self, job: Callable[[], Any], done: Callable[[Any], None]) -> Any:
        """Starts `job`, and returns its result if it finishes within its first time slice. Otherwise returns
        the sentinel YIELDED, continues the job in later event loop iterations, and passes the result to
        `done`.
        """
        if self._switch is None:
            worker = greenlet(partial(_work, self._results))
            _call_deep(_FRAMES_BETWEEN, worker.switch)
            self._switch = worker.switch
        self._ends_ns = self._stopwatch_ns() + SLICE_NS
        if self._switch(job) is YIELDED:
            self._done = done
            self._soon(self._resume)
            return YIELDED
        return self._results.pop()

    def hold(self, is_held: bool) -> None:
        """Gives the job no further time slices, or lets it continue."""
        self._is_held = is_held
        if self._missed_slice and not is_held:
            self._missed_slice = False
            self._soon(self._resume)

    def _resume(self) -> None:
        if self._is_held:
            self._missed_slice = True
            return
        assert self._switch is not None
        self._ends_ns = self._stopwatch_ns() + SLICE_NS
        if self._switch(None) is YIELDED:
            self._soon(self._resume)
        else:
            self._done(self._results.pop())

    def slice_expired(self) -> bool:
        """Returns whether the running job has used up its time slice."""
        return self._stopwatch_ns() >= self._ends_ns

    def yield_to_loop(self) -> None:
        """Pauses the running job, which must be the caller, until its next time slice."""
        parent = getcurrent().parent
        assert parent is not None
        parent.switch(YIELDED)


def _work(results: list[Any]) -> None:
    """The worker greenlet's main loop: receives a job each time it is switched to, runs it and appends the
    result to `results`.

    It keeps no reference to the job or the result, because Python's garbage collector cannot see references
    held by a suspended greenlet. A result passed as an argument of switch() would stay alive until the next
    job.
    """
    parent = getcurrent().parent
    assert parent is not None
    switch = parent.switch
    while True:
        results.append(switch(None)())


def _call_deep(frames: int, call: Callable[[], object]) -> int:
    """Calls `call` from `frames` levels deeper in the C stack, so that a greenlet started there does not
    overlap the event loop's stack. The recursion goes through sorted(), because pure Python calls use no C
    stack.
    """
    if frames:
        sorted([frames], key=lambda left: _call_deep(left - 1, call))
    else:
        call()
    return frames
