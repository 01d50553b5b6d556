"""Implements `starling bench --write`: a summary between two comments of a Markdown page, all rows in a CSV
file next to it, and a plot of them.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

from starling.tools.bench.reports import overview, plot, records
from starling.tools.bench.reports.labels import label
from starling.tools.bench.reports.markdown import comparison
from starling.tools.bench.reports.records import BENCHMARK, WORKLOADS, Record
from starling.tools.bench.sections.catalog import PUBLISHED, SECTIONS
from starling.tools.bench.workloads import catalog
from starling.tools.lib.errors import AdminError

MARKERS = {
    BENCHMARK: ("<!-- figures: written by starling bench --write -->", "<!-- end of figures -->"),
    WORKLOADS: (
        "<!-- workloads: written by starling bench --workloads --write -->",
        "<!-- end of workloads -->",
    ),
}
_WORST = 8
_MAIN_ROW = re.compile(r"[GS]ET(, pipeline 16|, .*: p\d+)?")
"""The rows that the page shows whatever their ratio. The workloads already give the cost of write acks."""
_WHOLE_SECTIONS = {SECTIONS[name].title for name in PUBLISHED}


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


def _merged(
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
    rows = _merged(page, BENCHMARK, machine, new, titles)
    current = [each for each in rows if each.starling and not each.outdated]
    main = [each for each in current if each.section in _WHOLE_SECTIONS or _MAIN_ROW.fullmatch(each.row)]
    # The workloads already show the startup time, among the fixed costs of a node.
    others = [each for each in current if each not in main and each.section != SECTIONS["start"].title]
    worst = records.worst_first(others)[:_WORST]
    parts = [f"{machine}."]
    parts += [comparison(title, [each for each in main if each.section == title]) for title in titles]
    parts.append(comparison("Worst of the other cases", worst, lambda of: f"*{of.section}.* {label(of)}"))
    parts += [f"{each.section} ended early: {each.row}" for each in rows if not each.starling]
    _write(page, BENCHMARK, rows, parts)


def write_workloads(page: Path, machine: str, new: Sequence[Record]) -> None:
    """Replaces some sections of the workloads, and drops the rows that no section measures any longer."""
    titles = [each.title for each in catalog.WORKLOADS.values()]
    rows = _without_removed(_merged(page, WORKLOADS, machine, new, titles))
    _write(page, WORKLOADS, rows, [machine, *overview.paragraphs(rows)])


def _without_removed(rows: Sequence[Record]) -> list[Record]:
    """Drops unknown workload rows. The other suite's titles are known only once their section has run."""
    known = {row_id for ids in catalog.row_ids().values() for row_id in ids}
    return [each for each in rows if each.suite != WORKLOADS or each.row in known]


def draw(page: Path) -> None:
    """Plots the rows of both suites next to the page. Needs matplotlib."""
    plot.save(page.with_suffix(".svg"), records.read(page.with_suffix(".csv")))


def _write(page: Path, suite: str, rows: Sequence[Record], parts: Sequence[str]) -> None:
    before, _, after = _split(page, suite)
    path, svg = page.with_suffix(".csv"), page.with_suffix(".svg")
    both = [*_without_removed([each for each in records.read(path) if each.suite != suite]), *rows]
    records.write(path, sorted(both, key=lambda each: each.suite != WORKLOADS))
    # The suites share the CSV file and the plot, which the page may already show elsewhere.
    links = [f"![The ratio of each row]({svg.name})", f"All rows: [{path.name}]({path.name})."]
    missing = [
        link for link, to in zip(links, (svg, path), strict=True) if f"({to.name})" not in before + after
    ]
    begin, end = MARKERS[suite]
    text = "\n\n".join(filter(None, (*parts, *missing)))
    page.write_text(f"{before}{begin}\n{text}\n{end}{after}")
