from __future__ import annotations

from starling.tools.bench.figures import Plan
from starling.tools.bench.following import run_following
from starling.tools.bench.servers import REFERENCE
from tests.tools.bench.conftest import needs_redis_benchmark


@needs_redis_benchmark
def test_the_replica_is_measured(plan: Plan) -> None:
    (row,) = run_following(plan)
    assert row.unit == " us CPU"
    assert (row.middle(REFERENCE) or 0) > 0
