from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from starling.tools.admin.client import AdminError
from starling.tools.bench.results import Reading, Row
from starling.tools.bench.servers import PURE_PYTHON, REFERENCE, STARLING
from starling.tools.bench.table import (
    BEGIN,
    COLUMNS,
    END,
    cells,
    heading,
    line,
    merged,
    remark,
    require_page,
    write,
)

TITLES = ["Requests", "Scripts", "Start"]
MACHINE = "2 cores"


def row(title: str, ours: float, theirs: float, unit: str = "/s") -> Row:
    readings = {STARLING.name: Reading(title, ours, unit, 1.0), REFERENCE: Reading(title, theirs, unit, 0.5)}
    return Row(title, unit, [readings])


@pytest.fixture
def page(tmp_path: Path) -> Path:
    path = tmp_path / "page.md"
    path.write_text(f"# Speed\n\n{BEGIN}\n{END}\n\nMore.\n")
    return path


def test_row_is_formatted() -> None:
    found = cells(row("SET", 54_321.9, 50_000))
    assert found == ("SET", "54,322/s", "50,000/s", "1.09", "0.50", "", "")
    assert cells(row("start", 0.4567, 12.34, " s"))[1:4] == ("0.457 s", "12.3 s", "26.91")
    assert line(found).split() == ["SET", "54,322/s", "50,000/s", "1.09", "0.50"]
    assert line(COLUMNS).index(REFERENCE) + len(REFERENCE) == line(found).index("50,000/s") + len("50,000/s")


@given(
    st.lists(st.tuples(*[st.floats(0.001, 2e6)] * 3), min_size=1, max_size=6), st.sampled_from(["/s", " ms"])
)
@example([(80.0, 40.0, 8.0), (10.0, 1.0, 9.0), (6.0, 6.0, 1.0)], "/s")
def test_each_ratio_is_the_quotient_of_the_printed_figures(
    rounds: list[tuple[float, float, float]], unit: str
) -> None:
    names = (STARLING.name, REFERENCE, PURE_PYTHON.name)
    readings = [
        {name: Reading("SET", value, unit) for name, value in zip(names, values, strict=True)}
        for values in rounds
    ]
    _, *figures, ratio, _, pure_figure, pure_ratio = cells(Row("SET", unit, readings))
    ours, theirs, pure = (float(text.removesuffix(unit).replace(",", "")) for text in (*figures, pure_figure))
    for value, printed in ((ours, ratio), (pure, pure_ratio)):
        assert printed == f"{value / theirs if unit == '/s' else theirs / value:.2f}"


def test_sections_are_merged_into_the_page_in_order(page: Path) -> None:
    """Separate `starling bench --write` runs can each add one group of results to the same Markdown file."""
    scripts = [heading("Scripts", "2026-01-02"), cells(row("EVAL", 1, 2))]
    write(page, MACHINE, merged(page, MACHINE, {"Scripts": scripts}, TITLES))
    requests = [heading("Requests", "2026-01-03"), cells(row("SET", 3, 2)), remark("a | b")]
    for _ in range(2):
        write(page, MACHINE, merged(page, MACHINE, {"Requests": requests}, TITLES))
    text = page.read_text()
    assert text.startswith(f"# Speed\n\n{BEGIN}\n2 cores.\n\n![")
    assert text.endswith(f"{END}\n\nMore.\n")
    assert [each for each in text.splitlines() if each.startswith("| ")] == [
        "|  | Starling | redis-server | ratio | CPU ratio |",
        "| --- | --: | --: | --: | --: |",
        "| **Requests** | 2026-01-03 |  |  |  |",
        "| SET | 3.00/s | 2.00/s | 1.50 | 0.50 |",
        "| a / b |  |  |  |  |",
        "| **Scripts** | 2026-01-02 |  |  |  |",
        "| EVAL | 1.00/s | 2.00/s | 0.50 | 0.50 |",
    ]


def test_results_from_another_machine_are_dropped(page: Path) -> None:
    section = [heading("Start", "2026-01-02")]
    write(page, MACHINE, {"Start": section})
    found = merged(page, "4 cores", {"Scripts": [heading("Scripts", "2026-01-03")]}, TITLES)
    assert list(found) == ["Scripts"]


def test_a_page_without_the_markers_is_refused(tmp_path: Path) -> None:
    with pytest.raises(AdminError, match="cannot be read"):
        require_page(tmp_path / "none.md")
    (tmp_path / "page.md").write_text(f"{BEGIN}\n")
    with pytest.raises(AdminError, match="must contain the markers"):
        require_page(tmp_path / "page.md")
