from __future__ import annotations

import pytest

from starling.tools.admin.client import AdminError
from starling.tools.bench.results import Plan, Reading, run_rounds
from starling.tools.bench.servers import REFERENCE, STARLING, Program
from tests.tools.bench.conftest import REDIS_STAND_IN

BOTH = (STARLING, REDIS_STAND_IN)


@pytest.mark.parametrize(("unit", "ratio"), [("/s", 2.0), ("x", 2.0), (" ms", 0.5)])
def test_in_turns_and_the_medians_of_the_ratios(unit: str, ratio: float) -> None:
    asked: list[str] = []
    # The machine is ever slower: each round has its own ratio, which the servers' medians would hide.
    values = iter([(80.0, 40.0), (10.0, 5.0), (6.0, 1.0)])
    rounds: dict[str, float] = {}

    def read(program: Program) -> list[Reading]:
        asked.append(program.name)
        if program is STARLING:
            ours, rounds["theirs"] = next(values)
            return [Reading("any", ours, unit, cpu_s=1.0)]
        return [Reading("any", rounds["theirs"], unit, cpu_s=3.0)]

    (row,) = run_rounds(Plan(BOTH, 3, 0, 0), BOTH, read)
    assert asked == [STARLING.name, REFERENCE] * 3
    assert (row.middle(STARLING.name), row.middle(REFERENCE)) == (10.0, 5.0)
    assert row.ratio(STARLING.name) == ratio
    assert row.cpu_ratio(STARLING.name) == 3.0
    assert row.middle("interpreted") is row.ratio("interpreted") is None


def test_a_row_for_each_reading() -> None:
    rows = run_rounds(Plan(BOTH, 2, 0, 0), BOTH, lambda _: [Reading("a", 1.0), Reading("b", 0.0, " MB")])
    assert [(row.title, row.unit, row.ratio(STARLING.name)) for row in rows] == [
        ("a", "/s", 1.0), ("b", " MB", None)
    ]  # fmt: skip


def test_without_time_left_no_row_is_begun() -> None:
    with pytest.raises(AdminError, match="want of time"):
        run_rounds(Plan(BOTH, 1, 0, 0, deadline_s=0.0), BOTH, lambda _: [])
