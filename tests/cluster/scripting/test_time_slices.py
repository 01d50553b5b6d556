from __future__ import annotations

from collections.abc import Callable

from starling.cluster.scripting.time_slices import GAVE_WAY, SLICE_NS, TimeSlicer


class Loop:
    """An event loop and a clock that go on when a test says so."""

    def __init__(self) -> None:
        self.now_ns = 0
        self.calls: list[Callable[[], None]] = []
        self.turns = TimeSlicer(lambda: self.now_ns, self.calls.append)
        self.done: list[object] = []

    def run(self, steps: int) -> object:
        """A job of so many slices, which notes what it does."""

        def job() -> int:
            for _ in range(steps):
                self.now_ns += SLICE_NS
                if self.turns.is_over():
                    self.turns.yield_to_loop()
            return steps

        return self.turns.run(job, self.done.append)


def test_a_short_job_is_done_at_once() -> None:
    loop = Loop()
    assert loop.run(0) == 0
    assert not loop.calls


def test_a_long_one_gives_way_after_each_slice() -> None:
    loop = Loop()
    assert loop.run(3) is GAVE_WAY
    turns = 0
    while loop.calls:
        assert loop.done == []
        turns += 1
        loop.calls.pop()()
    assert turns == 3
    assert loop.done == [3]
    assert loop.run(0) == 0
