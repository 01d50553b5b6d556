from __future__ import annotations

import pytest

from starling.tools.bench.harness.results import Plan, Reading, ratio, run_rounds
from starling.tools.bench.harness.servers import REFERENCE, STARLING, Program
from starling.tools.bench.reports.table import cells, columns
from starling.tools.lib.errors import AdminError
from tests.tools.bench.conftest import REDIS_STAND_IN

BOTH = (STARLING, REDIS_STAND_IN)


@pytest.mark.parametrize(("unit", "expected"), [("/s", 2.0), ("x", 2.0), (" ms", 0.5)])
def test_servers_alternate_and_the_round_with_the_median_ratio_is_shown(unit: str, expected: float) -> None:
    measured: list[str] = []
    # The machine keeps slowing down. The servers' own medians, 10 and 6, come from different rounds.
    values = iter([(80.0, 40.0), (10.0, 1.0), (6.0, 6.0)])
    rounds: dict[str, float] = {}

    def read(program: Program) -> list[Reading]:
        measured.append(program.name)
        if program is STARLING:
            ours, rounds["theirs"] = next(values)
            return [Reading("any", ours, unit, cpu_s=1.0)]
        return [Reading("any", rounds["theirs"], unit, cpu_s=3.0)]

    (row,) = run_rounds(Plan(BOTH, 3, 0, 0), BOTH, read)
    assert measured == [STARLING.name, REFERENCE] * 3
    assert (row.value(STARLING.name), row.value(REFERENCE)) == (80.0, 40.0)
    assert ratio(80.0, 40.0, unit) == expected
    assert row.cpu_ratio(STARLING.name) == 3.0
    assert row.value("interpreted") is None


def test_each_reading_becomes_a_row() -> None:
    rows = run_rounds(Plan(BOTH, 2, 0, 0), BOTH, lambda _: [Reading("a", 1.0), Reading("b", 0.0, " MB")])
    ratio = columns([REFERENCE], has_pure_python=True).index("ratio")
    assert [(row.title, row.unit, cells(row)[ratio]) for row in rows] == [
        ("a", "/s", "1.00"), ("b", " MB", "")
    ]  # fmt: skip


def test_no_row_is_started_after_the_deadline() -> None:
    with pytest.raises(AdminError, match="time limit was reached"):
        run_rounds(Plan(BOTH, 1, 0, 0, deadline_s=0.0), BOTH, lambda _: [])
