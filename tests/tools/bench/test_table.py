from __future__ import annotations

from pathlib import Path

import pytest

from starling.tools.admin.client import AdminError
from starling.tools.bench.results import Reading, Row
from starling.tools.bench.servers import REFERENCE, STARLING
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


def test_a_row_as_text() -> None:
    found = cells(row("SET", 54_321.9, 50_000))
    assert found == ("SET", "54,322/s", "50,000/s", "1.09", "0.50", "", "")
    assert cells(row("start", 0.4567, 12.34, " s"))[1:4] == ("0.46 s", "12.3 s", "27.02")
    assert line(found).split() == ["SET", "54,322/s", "50,000/s", "1.09", "0.50"]
    assert line(COLUMNS).index(REFERENCE) + len(REFERENCE) == line(found).index("50,000/s") + len("50,000/s")


def test_sections_take_their_places_in_a_page(page: Path) -> None:
    """Also one by one, over several runs."""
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


def test_figures_of_another_machine_are_dropped(page: Path) -> None:
    section = [heading("Start", "2026-01-02")]
    write(page, MACHINE, {"Start": section})
    found = merged(page, "4 cores", {"Scripts": [heading("Scripts", "2026-01-03")]}, TITLES)
    assert list(found) == ["Scripts"]


def test_a_page_without_the_markers_is_refused(tmp_path: Path) -> None:
    with pytest.raises(AdminError, match="cannot be read"):
        require_page(tmp_path / "none.md")
    (tmp_path / "page.md").write_text(f"{BEGIN}\n")
    with pytest.raises(AdminError, match="between which the table is to stand"):
        require_page(tmp_path / "page.md")
