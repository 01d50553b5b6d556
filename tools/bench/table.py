"""The table of all figures: lines on the terminal as they come, and the same in Markdown, in a page."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TypeAlias

from starling.tools.admin.client import AdminError
from starling.tools.bench.results import Row
from starling.tools.bench.servers import PURE_PYTHON, REFERENCE, STARLING

Cells: TypeAlias = tuple[str, ...]
"""A line of the table, as text."""
Table: TypeAlias = Mapping[str, Sequence[Cells]]
"""Its sections by their titles; the first line of each is its heading."""

COLUMNS: Cells = ("", STARLING.name, REFERENCE, "ratio", "CPU ratio", PURE_PYTHON.name, "ratio")
RATIO, PURE_PYTHON_RATIO = 3, 6
_WIDTHS = (58, 14, 14, 7, 11, 14, 7)
BEGIN, END = "<!-- figures: written by starling bench --write -->", "<!-- end of figures -->"


def cells(row: Row) -> Cells:
    """The medians of a row."""
    return (
        row.title,
        *(_figure(row.middle(name), row.unit) for name in (STARLING.name, REFERENCE)),
        _ratio(row.ratio(STARLING.name)),
        _ratio(row.cpu_ratio(STARLING.name)),
        _figure(row.middle(PURE_PYTHON.name), row.unit),
        _ratio(row.ratio(PURE_PYTHON.name)),
    )


def _figure(value: float | None, unit: str) -> str:
    if value is None:
        return ""
    digits = 0 if value >= 100 else 1 if value >= 10 else 2
    return f"{value:,.{digits}f}{unit}"


def _ratio(value: float | None) -> str:
    return "" if value is None else f"{value:.2f}"


def line(of: Cells) -> str:
    """For the terminal."""
    first, *others = zip(of, _WIDTHS, strict=False)
    return f"{first[0]:<{first[1]}}{''.join(f'{cell:>{width}}' for cell, width in others)}".rstrip()


def heading(title: str, date: str) -> Cells:
    """The first line of a section, with the day on which it was measured."""
    return (f"**{title}**", date, *[""] * (len(COLUMNS) - 2))


def remark(text: str) -> Cells:
    """A line that tells why there are no more figures."""
    return (text.replace("|", "/"), *[""] * (len(COLUMNS) - 1))


def require_page(path: Path) -> None:
    """Raises AdminError where there is no page with the two markers: better before a run than after it."""
    _split(path)


def _split(path: Path) -> tuple[str, str, str]:
    try:
        before, begin, rest = path.read_text().partition(BEGIN)
    except OSError as error:
        raise AdminError(f"{path} cannot be read: {error.strerror}") from error
    found, end, after = rest.partition(END)
    if not begin or not end:
        raise AdminError(f"{path} has no lines `{BEGIN}` and `{END}`, between which the table is to stand")
    return before, found, after


def merged(path: Path, machine: str, new: Table, titles: Sequence[str]) -> Table:
    """The table of a page with new sections, in the order of `titles`. What was measured on another machine,
    or with other versions, is dropped."""
    found = _split(path)[1]
    old = _read(found) if machine in found else {}
    both = {**old, **new}
    return {title: both[title] for title in titles if title in both}


def _read(text: str) -> Table:
    sections: dict[str, list[Cells]] = {}
    lines = [line for line in text.splitlines() if line.startswith("| ")]
    for each in lines[2:]:
        found = [cell.strip() for cell in each.strip("|").split("|")]
        is_heading = re.fullmatch(r"\*\*(.+)\*\*", found[0])
        if is_heading:
            rows = sections.setdefault(is_heading[1], [])
        rows.append((*found, *[""] * (len(COLUMNS) - len(found))))
    return sections


def write(path: Path, machine: str, table: Table) -> None:
    """Puts the table, and the plot that lies beside the page, between its markers."""
    before, _, after = _split(path)
    lines = [each for section in table.values() for each in section]
    # Nobody measures the interpreted form each time.
    width = len(COLUMNS) if any(each[PURE_PYTHON_RATIO] for each in lines) else PURE_PYTHON_RATIO - 1
    ruler = ("---", *["--:"] * (len(COLUMNS) - 1))
    rows = [f"| {' | '.join(each[:width])} |" for each in (COLUMNS, ruler, *lines)]
    text = [BEGIN, f"{machine}.", "", f"![The ratios of this table]({plot_of(path).name})", "", *rows, END]
    path.write_text(before + "\n".join(text) + after)


def plot_of(path: Path) -> Path:
    """Where the plot of a page lies."""
    return path.with_suffix(".svg")
