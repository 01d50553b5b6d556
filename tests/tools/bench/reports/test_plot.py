from __future__ import annotations

from pathlib import Path

import pytest

from starling.tools.bench.reports.plot import save
from starling.tools.bench.reports.records import Record

ROWS = [
    Record("benchmark", "Requests", "GET", ratio="1.10"),
    Record("benchmark", "Requests", "SET", ratio="0.90"),
    Record("benchmark", "Requests", "remaining rows skipped"),
    Record("benchmark", "Startup", "until a node listens", ratio="0.05", outdated="older code"),
]


@pytest.mark.slow
def test_the_same_rows_give_the_same_svg_which_names_the_worst_current_ones(tmp_path: Path) -> None:
    for name in ("one.svg", "two.svg"):
        save(tmp_path / name, ROWS)
    text = (tmp_path / "one.svg").read_text()
    assert text == (tmp_path / "two.svg").read_text()
    assert "Requests" in text and "worst: SET" in text and "Startup" not in text


def test_rows_without_results_can_be_drawn(tmp_path: Path) -> None:
    save(tmp_path / "none.svg", ROWS[2:])
    assert "<svg" in (tmp_path / "none.svg").read_text()
