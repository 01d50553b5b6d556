"""The benchmark of the archive, at a small size."""

from __future__ import annotations

from dataclasses import replace

import pytest

from starling.tools.bench.harness.results import Plan
from starling.tools.bench.harness.servers import STARLING
from starling.tools.bench.sections.archive import run_archive
from starling.tools.bench.sections.old_archive import run_old_archive
from tests.tools.bench.conftest import needs_redis_benchmark


@needs_redis_benchmark
@pytest.mark.slow
@pytest.mark.release
def test_it_measures_costs_lag_memory_and_restores(plan: Plan) -> None:
    rows = list(run_archive(replace(plan, rounds=1, keys=10_000)))
    log, archiver = [*3 * ["/s"], " MB"], [*3 * ["/s"], " ms"]
    size = [" ms", *4 * [" ms", " times", " MB"], " MB"]
    assert [row.unit for row in rows] == [*log, *archiver, *size, *size, " ms", " ms", " times"]
    assert all(row.value(STARLING.name) for row in rows)


@pytest.mark.slow
@pytest.mark.release
def test_it_measures_an_old_archive(plan: Plan) -> None:
    rows = list(run_old_archive(plan, seconds=5000))
    assert [row.unit for row in rows] == [" ms", " MB", " ms", " ms"]
    assert all(row.value(STARLING.name) for row in rows)
