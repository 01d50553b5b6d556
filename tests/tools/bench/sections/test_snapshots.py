from __future__ import annotations

import os

import pytest

from starling.testing import Server
from starling.tools.bench.harness.probe import waits_ms
from starling.tools.bench.harness.results import Plan
from starling.tools.bench.harness.servers import REFERENCE
from starling.tools.bench.sections import snapshots
from starling.tools.bench.sections.snapshots import run_snapshots, watch


@pytest.mark.slow
def test_bgsave_rdb_load_and_full_sync_are_measured(plan: Plan) -> None:
    rows = list(run_snapshots(plan))
    assert [row.title for row in rows] == [
        "BGSAVE",
        "BGSAVE: longest pause",
        "BGSAVE: peak memory",
        "RDB load",
        "full sync",
        "full sync: longest pause of the primary",
        "full sync: peak memory of both nodes",
        "one large key, BGSAVE: peak memory",
        "one large key, full sync: peak memory of both nodes",
    ]
    assert [row.id or row.title for row in rows] == [
        "BGSAVE",
        "BGSAVE: longest pause",
        "BGSAVE: most memory",
        "load",
        "full sync",
        "full sync: longest pause of the primary",
        "full sync: most memory of both",
        "one large key, BGSAVE: peak memory",
        "one large key, full sync: peak memory of both nodes",
    ]
    assert all((row.value(REFERENCE) or 0) > 0 for row in rows)


def test_watch_measures_memory_even_if_the_operation_is_over() -> None:
    _, peak_mb = watch([os.getpid()], lambda: True)
    assert peak_mb > 1


def test_a_pause_is_measured_even_if_the_operation_is_over() -> None:
    with Server() as server:
        assert waits_ms(server.port, lambda: True)[-1] > 0


def test_watch_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshots, "TIMEOUT_S", 0.05)
    with pytest.raises(TimeoutError):
        watch([os.getpid()], lambda: False)
