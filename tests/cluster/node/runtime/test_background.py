from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from starling.cluster.node.runtime.background import Background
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
