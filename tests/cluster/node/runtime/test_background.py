from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from starling.cluster.node.runtime.background import PART_NS, SLICE_NS, Background
from starling.cluster.store.lazy_free import STEP_ELEMENTS
from tests.cluster.node.single import fill, slow


def test_flushall_frees_lazily_only_if_async() -> None:
    single, raw = slow()
    fill(raw, 2 * STEP_ELEMENTS)
    assert raw.send(b"FLUSHALL ASYNC\r\nDBSIZE\r\n", wait_ms=3) == b"+OK\r\n:0\r\n"
    assert single.node.server.lazy_free
    single.simulation.run_for(20_000)
    assert not single.node.server.lazy_free
    fill(raw, 2 * STEP_ELEMENTS)
    assert raw.send(b"FLUSHALL\r\nDBSIZE\r\n", wait_ms=3) == b"+OK\r\n:0\r\n"
    assert not single.node.server.lazy_free
    fill(raw, 2 * STEP_ELEMENTS)
    raw.send(b"CONFIG SET lazyfree-lazy-user-flush yes\r\n")
    raw.send(b"FLUSHDB\r\n", wait_ms=3)
    assert single.node.server.lazy_free


def test_a_failed_job_is_not_retried_and_other_jobs_continue() -> None:
    single, _ = slow()
    steps = []

    def job(name: str, *, fails: bool) -> Iterator[None]:
        for _ in range(3):
            steps.append(name)
            yield
            if fails:
                raise ValueError

    single.node.engine_host.in_background(job("bad", fails=True))
    single.node.engine_host.in_background(job("good", fails=False))
    with pytest.raises(ValueError):
        single.simulation.run_for(100)
    single.simulation.run_for(100)
    assert sorted(steps) == ["bad", "good", "good", "good"]


@pytest.mark.parametrize(("others_ms", "expected_ms"), [(0, 1), (20, 20), (10_000, 50)])
@pytest.mark.parametrize("queries", [1, 30])
def test_awaited_jobs_get_as_much_time_as_other_work_took(others_ms, expected_ms, queries):
    world = SimpleNamespace(
        now_ms=lambda: 0, stopwatch_ns=lambda: spent_ns, call_at=lambda _, run: due.append(run)
    )
    background, spent_ns, due = Background(world, Mock(), lambda: None), 1, []

    def query():
        nonlocal spent_ns
        for _ in range(3000 // queries):
            spent_ns += 100_000
            yield

    for _ in range(queries):
        background.add(query(), is_awaited=True)
    for _ in range(3):
        began_ns = spent_ns = spent_ns + others_ms * 1_000_000
        due.pop()()
        assert (spent_ns - began_ns) / 1e6 == pytest.approx(expected_ms, abs=1)
        assert len(due) == 1


class _Loop:
    """A world whose event loop spends `others_ns` on other work before it runs the next timer."""

    def __init__(self, *, has_input: bool, others_ns: int = 0) -> None:
        self.has_input, self._others_ns, self._now_ns, self._timers = lambda: has_input, others_ns, 1, []
        self.background = Background(self, Mock(), lambda: None)
        self.worked_ns = Counter()

    def stopwatch_ns(self):
        return self._now_ns

    def now_ms(self):
        return self._now_ns // 1_000_000

    def call_at(self, when_ms, callback):
        self._timers.append((when_ms * 1_000_000, callback))

    def job(self, step_ns):
        while True:
            self._now_ns += step_ns
            self.worked_ns[step_ns] += step_ns
            yield

    def iterate(self) -> int:
        """Returns how long the jobs have kept the loop from its clients."""
        due_ns, callback = self._timers.pop()
        while self._others_ns and self._now_ns + self._others_ns < due_ns:
            self._now_ns += self._others_ns
        self._now_ns = began_ns = max(due_ns, self._now_ns + self._others_ns)
        callback()
        return self._now_ns - began_ns


@pytest.mark.parametrize(("has_input", "expected_ns"), [(True, PART_NS), (False, SLICE_NS)])
def test_only_waiting_input_interrupts_a_time_slice(has_input, expected_ns):
    loop = _Loop(has_input=has_input)
    loop.background.add(loop.job(1000))
    assert max(loop.iterate() for _ in range(200)) == expected_ns + 1000


@pytest.mark.parametrize("others_us", [0, 10, 100, 1000, 3000])
def test_interrupted_jobs_still_get_a_quarter_of_the_time(others_us):
    loop = _Loop(has_input=True, others_ns=1000 * others_us)
    loop.background.add(loop.job(5000))
    while loop.now_ms() < 200:
        assert loop.iterate() <= SLICE_NS + 5000
    assert 0.2 < loop.worked_ns.total() / loop.stopwatch_ns() < 0.3


def test_a_job_with_short_steps_gets_as_much_time_as_one_that_cannot_be_interrupted():
    loop = _Loop(has_input=True)
    for step_ns in (5000, SLICE_NS + 1):
        loop.background.add(loop.job(step_ns))
    while loop.now_ms() < 200:
        loop.iterate()
    assert loop.worked_ns[5000] == pytest.approx(loop.worked_ns[SLICE_NS + 1], rel=0.1)
