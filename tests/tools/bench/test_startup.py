from __future__ import annotations

import pytest

from starling.tools.admin.client import AdminError
from starling.tools.bench.results import Plan
from starling.tools.bench.servers import REFERENCE, Program
from starling.tools.bench.startup import ROUNDS_FACTOR, read, run_startup


@pytest.mark.slow
def test_startup_time_and_cpu_time_are_measured(plan: Plan) -> None:
    (row,) = run_startup(plan)
    assert row.id == "until a node listens"
    assert len(row.rounds) == ROUNDS_FACTOR
    for each in row.rounds:
        assert 0 < each[REFERENCE].cpu_s * 1000 < each[REFERENCE].value * 2


def test_failed_start_reports_the_log() -> None:
    with pytest.raises(AdminError, match="did not start: no such luck"):
        read(Program("other", ("sh", "-c", "echo no such luck")))
