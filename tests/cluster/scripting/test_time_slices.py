from __future__ import annotations

from collections.abc import Callable

from starling.cluster.scripting.time_slices import SLICE_NS, YIELDED, TimeSlicer


class Loop:
    """A fake event loop and clock that the test advances manually."""

    def __init__(self) -> None:
        self.now_ns = 0
        self.calls: list[Callable[[], None]] = []
        self.slicer = TimeSlicer(lambda: self.now_ns, self.calls.append)
        self.done: list[object] = []

    def run(self, steps: int) -> object:
        """Starts a job that uses up `steps` time slices and then returns `steps`. Returns that result, or
        YIELDED if the job has paused for the event loop.
        """

        def job() -> int:
            for _ in range(steps):
                self.now_ns += SLICE_NS
                if self.slicer.slice_expired():
                    self.slicer.yield_to_loop()
            return steps

        return self.slicer.run(job, self.done.append)


def test_a_short_job_finishes_synchronously() -> None:
    loop = Loop()
    assert loop.run(0) == 0
    assert not loop.calls


def test_a_long_job_yields_after_each_slice() -> None:
    loop = Loop()
    assert loop.run(3) is YIELDED
    iterations = 0
    while loop.calls:
        assert loop.done == []
        iterations += 1
        loop.calls.pop()()
    assert iterations == 3
    assert loop.done == [3]
    assert loop.run(0) == 0


def test_a_held_job_continues_only_when_it_is_released() -> None:
    loop = Loop()
    loop.run(1)
    loop.slicer.hold(True)
    loop.calls.pop()()
    assert (loop.calls, loop.done) == ([], [])
    for _ in range(2):
        loop.slicer.hold(False)
    loop.calls.pop()()
    assert (loop.calls, loop.done) == ([], [1])
