"""Formats benchmark rows as Markdown tables."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Decimal

from starling.tools.bench.reports.labels import label
from starling.tools.bench.reports.records import Record
from starling.tools.bench.reports.table import Cells

_UNITS = {"/s": "/s", "us": " µs", "us CPU": " µs of CPU time", "x": " times"}


def comparison(title: str, rows: Sequence[Record], describe: Callable[[Record], str] = label) -> str:
    """Returns a table of each server's figure and the ratio, without empty columns."""
    lines: list[Cells] = [(title, "Starling", "Redis", "Valkey", "Ratio")]
    for each in rows:
        unit = _UNITS.get(each.unit, f" {each.unit}")
        figures = (text and f"{Decimal(text):,}{unit}" for text in (each.starling, each.redis, each.valkey))
        lines.append((describe(each), *figures, each.ratio))
    filled = [column for column in zip(*lines, strict=True) if any(column[1:])]
    return table(list(zip(*filled, strict=True)), "|---|" + "--:|" * (len(filled) - 1))


def table(lines: Sequence[Cells], alignment: str) -> str:
    """Returns a table whose headings are the first line, or "" if it has no other line."""
    rows = [f"| {' | '.join(each)} |" for each in lines]
    return "\n".join((rows[0], alignment, *rows[1:])) if rows[1:] else ""
