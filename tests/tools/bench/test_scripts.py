from __future__ import annotations

import pytest

from starling.tools.bench.results import Plan
from starling.tools.bench.scripts import SCRIPTS, run_scripts
from starling.tools.bench.servers import REFERENCE
from tests.tools.bench.conftest import needs_redis_benchmark


@needs_redis_benchmark
@pytest.mark.slow
def test_each_script_gets_a_row_with_its_cpu_time(plan: Plan) -> None:
    rows = list(run_scripts(plan))
    assert [row.title for row in rows] == [script.name for script in SCRIPTS]
    short, _, loop = (row.value(REFERENCE) or 0.0 for row in rows)
    assert loop > short >= 0
