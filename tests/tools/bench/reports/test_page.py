"""Tests for the page and the CSV file that `starling bench --write` updates."""

from __future__ import annotations

from pathlib import Path

import pytest

from starling.tools.bench.reports import records
from starling.tools.bench.reports.page import MARKERS, require, write_section, write_workloads
from starling.tools.bench.reports.records import BENCHMARK, WORKLOADS, Record
from starling.tools.bench.reports.table import fields
from starling.tools.bench.sections.catalog import SECTIONS
from starling.tools.bench.workloads.catalog import WORKLOADS as WORKLOAD_SECTIONS
from starling.tools.lib.errors import AdminError

TITLES = ["Requests", "Scripts"]
SET = Record(BENCHMARK, "Requests", "SET, pipelined", "/s", "3000", "2000", ratio="1.50")
EVAL = Record(BENCHMARK, "Scripts", "EVAL", "us CPU", "2.00", "1.00", ratio="0.50")
GET = Record(WORKLOADS, "CPU time per request", "get:small", "us", "1.00", "2.00", "3.00", "2.00")


@pytest.fixture
def page(tmp_path: Path) -> Path:
    path = tmp_path / "page.md"
    path.write_text("\n".join(("# Speed", *MARKERS[WORKLOADS], *MARKERS[BENCHMARK], "More.\n")))
    return path


def stored(page: Path) -> list[Record]:
    return records.read(page.with_suffix(".csv"))


def test_figures_are_stored_as_numbers_with_one_unit() -> None:
    cells = ("SET, pipelined", "3,000/s", "2,000/s", "1.50", "", "", "")
    assert records.record(BENCHMARK, "Requests", fields(["redis-server"]), cells) == SET


def test_separate_runs_are_merged_in_order(page: Path) -> None:
    write_section(page, "2 cores", [EVAL], TITLES)
    write_workloads(page, "2 cores.", [GET])
    for _ in range(2):
        write_section(page, "2 cores", [SET], TITLES)
    assert stored(page) == [GET, SET, EVAL]
    text = page.read_text()
    assert text.startswith("# Speed\n") and text.endswith("More.\n")
    worst = text.index("| *Scripts.* EVAL | 2.00 µs of CPU time | 1.00 µs of CPU time | 0.50 |")
    assert worst < text.index("| *Requests.* SET, pipelined | 3,000/s | 2,000/s | 1.50 |")
    assert (text.count("(page.svg)"), text.count("(page.csv)")) == (1, 1)


def test_the_page_shows_only_the_worst_rows(page: Path) -> None:
    rows = [SET._replace(row=f"row {at}", ratio=f"{at}.00") for at in range(20, 0, -1)]
    write_section(page, "2 cores", rows, TITLES)
    assert stored(page) == rows
    shown = [line.split(" | ")[0] for line in page.read_text().splitlines() if line.startswith("| *")]
    assert shown == [f"| *Requests.* Row {at}" for at in range(1, 9)]


def test_throughput_and_latency_are_shown_even_if_they_are_good(page: Path) -> None:
    names = ["GET", "SET, 21,523/s: p99", "SET, acknowledged by a replica, 1 client", "SET, TLS"]
    write_section(page, "2 cores", [*[EVAL] * 8, *(SET._replace(row=name) for name in names)], TITLES)
    text = page.read_text()
    assert "| GET |" in text and names[2] not in text and "TLS" not in text
    assert "| SET at 21,523 requests per second: p99 latency |" in text


@pytest.mark.parametrize("name", ["routing", "hangs", "rebalance"])
def test_a_cluster_section_has_a_table_of_its_own_with_every_row(page: Path, name: str) -> None:
    title = SECTIONS[name].title
    rows = [SET._replace(section=title, row=row) for row in ("GET", "Other")]
    write_section(page, "2 cores", [SET._replace(row="GET"), *[EVAL] * 8, *rows], [*TITLES, title])
    (table,) = [each for each in page.read_text().split("\n\n") if each.startswith(f"| {title} |")]
    assert table.splitlines()[2:] == [f"| {each.row} | 3,000/s | 2,000/s | 1.50 |" for each in rows]


def test_more_memory_and_more_cpu_time_both_give_a_ratio_below_one(page: Path) -> None:
    rows = [
        GET._replace(starling="4.00", ratio="0.50"),
        Record(WORKLOADS, "Memory per item", "memory:counter", "bytes", "50", "50", "60", "1.00"),
        Record(WORKLOADS, "Memory per item", "memory:intset-500", "bytes", "16", "5", "4", "0.25"),
    ]
    write_workloads(page, "2 cores.", rows)
    text = page.read_text()
    assert "All commands | 1 | 0.50 | 0.50 | GET, on strings of 16 to 300 bytes |" in text
    assert "per string or element | 2 | 0.50 | 0.25 | Sets of 500 integers |" in text
    assert stored(page) == rows and not [each.row for each in rows if each.row in text]


def test_the_startup_time_is_shown_once(page: Path) -> None:
    start = GET._replace(section=WORKLOAD_SECTIONS["empty"].title, row="empty:cluster:start", unit="ms")
    write_workloads(page, "2 cores.", [start])
    title = SECTIONS["start"].title
    write_section(page, "2 cores", [EVAL._replace(section=title)], [title])
    assert page.read_text().lower().count("startup") == 1


def test_a_run_of_either_suite_drops_rows_that_no_longer_exist(page: Path) -> None:
    write_workloads(page, "2 cores.", [GET])
    for write in (lambda: write_workloads(page, "2 cores.", []), lambda: write_section(page, "", [], TITLES)):
        records.write(page.with_suffix(".csv"), [GET, GET._replace(row="get:removed")])
        write()
        assert stored(page) == [GET]


def test_an_outdated_row_is_off_the_page_until_it_is_measured_again(page: Path) -> None:
    outdated = EVAL._replace(outdated="older code")
    write_section(page, "2 cores", [outdated], TITLES)
    write_section(page, "2 cores", [SET], TITLES)
    assert stored(page) == [SET, outdated] and "EVAL" not in page.read_text()
    write_section(page, "2 cores", [EVAL], TITLES)
    assert stored(page) == [SET, EVAL] and "EVAL" in page.read_text()


def test_another_machine_drops_only_the_results_of_its_suite(page: Path) -> None:
    write_workloads(page, "2 cores.", [GET])
    write_section(page, "2 cores", [EVAL], TITLES)
    write_section(page, "4 cores", [SET], TITLES)
    assert stored(page) == [GET, SET]


def test_a_page_without_the_markers_or_beside_a_foreign_csv_file_is_refused(page: Path) -> None:
    with pytest.raises(AdminError, match="cannot be read"):
        require(page.with_name("none.md"), BENCHMARK)
    page.with_suffix(".csv").write_text("name,price\n")
    with pytest.raises(AdminError, match="must have the columns"):
        require(page, BENCHMARK)
    page.write_text(MARKERS[BENCHMARK][0])
    with pytest.raises(AdminError, match="must contain the markers"):
        require(page, BENCHMARK)


def test_the_published_results_are_complete_and_from_one_machine() -> None:
    page = Path(__file__).parents[4] / "docs/performance.md"
    text = page.read_text()
    assert len({text.split(begin)[1].split(", Starling")[0] for begin, _ in MARKERS.values()}) == 1
    assert [each.row for each in stored(page) if each.outdated or not each.starling] == []
