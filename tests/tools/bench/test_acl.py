from __future__ import annotations

from starling.tools.bench.acl import run_acl
from starling.tools.bench.results import Plan
from starling.tools.bench.servers import REFERENCE
from tests.tools.bench.conftest import needs_redis_benchmark


@needs_redis_benchmark
def test_how_many_times_as_many_requests_a_user_with_patterns_is_served(plan: Plan) -> None:
    rows = list(run_acl(plan))
    assert [row.title for row in rows] == [
        f"{command}, key patterns beside none{suffix}"
        for command in ("SET", "GET")
        for suffix in ("", ", 16 at a time")
    ]
    for row in rows:
        assert (row.unit, 0 < (row.middle(REFERENCE) or 0) < 100) == ("x", True)
