"""Implements `starling bench --write`: a summary between two comments of a Markdown page, all rows in a CSV
file next to it, and a plot of them.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

from starling.tools.admin.client import AdminError
from starling.tools.bench import plot, records
from starling.tools.bench.records import BENCHMARK, WORKLOADS, Record
from starling.tools.bench.table import Cells
from starling.tools.bench.write_acks import ASYNC_TITLE, TITLE

MARKERS = {
    BENCHMARK: ("<!-- figures: written by starling bench --write -->", "<!-- end of figures -->"),
    WORKLOADS: (
        "<!-- workloads: written by starling bench --workloads --write -->",
        "<!-- end of workloads -->",
    ),
}
_WORST = 8
_MAIN_ROW = re.compile(rf"[GS]ET(, pipeline 16|, .*: p\d+)?|({TITLE}|{ASYNC_TITLE}).*")
"""The rows that the page shows whatever their ratio: throughput, latency and the cost of write acks."""
_DEPLOYED_ROW = re.compile(r"deployed:(async|acks):set:\d+:(rate|primary-cpu)")


def require(page: Path, suite: str) -> None:
    """Raises AdminError unless the suite's results can be written. Call it before a run, to fail early."""
    _split(page, suite)
    records.read(page.with_suffix(".csv"))


def _split(page: Path, suite: str) -> tuple[str, str, str]:
    begin, end = MARKERS[suite]
    try:
        before, has_begin, rest = page.read_text().partition(begin)
    except OSError as error:
        raise AdminError(f"{page} cannot be read: {error.strerror}") from error
    found, has_end, after = rest.partition(end)
    if not has_begin or not has_end:
        raise AdminError(f"{page} must contain the markers `{begin}` and `{end}` around the table")
    return before, found, after


def merged(
    page: Path, suite: str, machine: str, new: Sequence[Record], titles: Sequence[str]
) -> list[Record]:
    """Returns the new rows and those of the suite's other sections, in the order of the sections' `titles`.

    Results from another machine or other software versions are dropped.
    """
    old = records.read(page.with_suffix(".csv")) if machine in _split(page, suite)[1] else []
    replaced = {each.section for each in new}
    kept = [each for each in old if each.suite == suite and each.section not in replaced]
    return [each for title in titles for each in (*kept, *new) if each.section == title]


def write_section(page: Path, machine: str, new: Sequence[Record], titles: Sequence[str]) -> None:
    """Replaces one section of the benchmark."""
    rows = merged(page, BENCHMARK, machine, new, titles)
    main = [each for each in rows if _MAIN_ROW.fullmatch(each.row) and not each.outdated]
    others = [each for each in rows if each not in main]
    parts = [f"{machine}.", _rows(main, "throughput and latency"), _worst_rows(others, _WORST)]
    parts += [f"{each.section} ended early: {each.row}" for each in rows if not each.starling]
    _write(page, BENCHMARK, rows, parts)


def write_workloads(page: Path, machine: str, rows: Sequence[Record], summary: Sequence[Cells]) -> None:
    """Replaces all results of the workloads. `summary` has the title and value of each headline figure."""
    parts = [machine, _table([("summary", "result"), *summary])]
    parts.append(_rows([each for each in rows if _DEPLOYED_ROW.fullmatch(each.row)], "as deployed"))
    memory = [each for each in rows if each.unit == "bytes"]
    requests = [each for each in rows if each.unit == "us" and not each.row.startswith("library:")]
    parts += [_worst_rows(requests, _WORST, "slowest requests"), _worst_rows(memory, 3, "largest shapes")]
    parts.append(_rows([each for each in rows if each.row.endswith(":longest")], "longest waits"))
    if failed := [each.row for each in rows if not each.starling]:
        parts.append(f"Not counted, because Starling failed: {', '.join(failed)}.")
    _write(page, WORKLOADS, rows, parts)


def draw(page: Path) -> None:
    """Plots the rows of both suites next to the page. Needs matplotlib."""
    plot.save(page.with_suffix(".svg"), records.read(page.with_suffix(".csv")))


def _write(page: Path, suite: str, rows: Sequence[Record], parts: Sequence[str]) -> None:
    before, _, after = _split(page, suite)
    path, svg = page.with_suffix(".csv"), page.with_suffix(".svg")
    both = [*(each for each in records.read(path) if each.suite != suite), *rows]
    records.write(path, sorted(both, key=lambda each: each.suite != WORKLOADS))
    # The suites share the CSV file and the plot, which the page may already show elsewhere.
    links = [f"![The ratio of each row]({svg.name})", f"All rows: [{path.name}]({path.name})."]
    missing = [
        link for link, to in zip(links, (svg, path), strict=True) if f"({to.name})" not in before + after
    ]
    begin, end = MARKERS[suite]
    text = "\n\n".join(filter(None, (*parts, *missing)))
    page.write_text(f"{before}{begin}\n{text}\n{end}{after}")


def _worst_rows(rows: Sequence[Record], count: int, title: str = "worst rows") -> str:
    return _rows(records.worst_first(rows)[:count], title)


def _rows(rows: Sequence[Record], title: str) -> str:
    lines = [(title, "unit", "Starling", "Redis", "Valkey", "ratio")]
    lines += [(each.row, each.unit, each.starling, each.redis, each.valkey, each.ratio) for each in rows]
    filled = [column for column in zip(*lines, strict=True) if any(column[1:])]
    return _table(list(zip(*filled, strict=True))) if rows else ""


def _table(lines: Sequence[Cells]) -> str:
    header, *rows = (f"| {' | '.join(each)} |" for each in lines)
    return "\n".join((header, "|---|" + "--:|" * (len(lines[0]) - 1), *rows))
