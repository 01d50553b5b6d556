from __future__ import annotations

import pytest

from starling.tools.admin.client import AdminError
from starling.tools.bench.latency import paced, run_latency
from starling.tools.bench.results import Plan
from starling.tools.bench.servers import REFERENCE, RunningServer
from tests.tools.bench.conftest import REDIS_STAND_IN, LocalClient, needs_redis_benchmark


@needs_redis_benchmark
@pytest.mark.slow
def test_p50_and_p99_are_measured_for_each_command(plan: Plan) -> None:
    rows = list(run_latency(plan))
    assert [row.title.split()[0] + row.title.split()[-1] for row in rows] == [
        "SET,p50", "SET,p99", "GET,p50", "GET,p99"
    ]  # fmt: skip
    for median, late in zip(rows[::2], rows[1::2], strict=True):
        assert 0 < (median.value(REFERENCE) or 0) <= (late.value(REFERENCE) or 0)


def test_client_failure_is_reported() -> None:
    with pytest.raises(AdminError, match="refused"):
        paced(RunningServer(REDIS_STAND_IN, 1, LocalClient()), "any", 100, 0.1, ["PING"])
