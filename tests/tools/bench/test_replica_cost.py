from __future__ import annotations

import pytest

from starling.tools.bench.replica_cost import run_replica_cost
from starling.tools.bench.results import Plan
from starling.tools.bench.servers import REFERENCE
from tests.tools.bench.conftest import needs_redis_benchmark


@needs_redis_benchmark
@pytest.mark.slow
def test_replica_cpu_time_per_write_is_measured(plan: Plan) -> None:
    (row,) = run_replica_cost(plan)
    assert row.unit == " us CPU"
    assert (row.value(REFERENCE) or 0) > 0
