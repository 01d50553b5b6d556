from __future__ import annotations

import pytest

from starling.tools.bench.acl import run_acl
from starling.tools.bench.results import Plan
from starling.tools.bench.servers import REFERENCE
from tests.tools.bench.conftest import needs_redis_benchmark


@needs_redis_benchmark
@pytest.mark.slow
def test_acl_throughput_is_a_multiple_of_the_default_users(plan: Plan) -> None:
    rows = list(run_acl(plan))
    assert [row.title for row in rows] == [
        f"{command}, ACL key patterns vs. none{suffix}"
        for command in ("SET", "GET")
        for suffix in ("", ", pipeline 16")
    ]
    assert rows[1].id == "SET, key patterns beside none, 16 at a time"
    for row in rows:
        assert (row.unit, 0 < (row.value(REFERENCE) or 0) < 100) == ("x", True)
