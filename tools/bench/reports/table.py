"""Formats the benchmark results as a table for the terminal."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import TypeAlias

from starling.tools.bench.harness.results import COUNT, Row, ratio
from starling.tools.bench.harness.servers import PURE_PYTHON, REFERENCE, STARLING

Cells: TypeAlias = tuple[str, ...]
"""One line of the table, as the text of its cells."""


def columns(peers: Sequence[str], *, has_pure_python: bool) -> Cells:
    """Returns the table's headings."""
    pure_python = ("pure Python", "ratio") if has_pure_python else ()
    return ("", STARLING.name, *peers, "ratio", "CPU ratio", *pure_python)


def fields(peers: Sequence[str]) -> Cells:
    """Returns the CSV file's names for the columns after the first."""
    names = [name.removesuffix("-server") for name in peers]
    return ("starling", *names, "ratio", "cpu_ratio", "pure_python", "pure_python_ratio")


def cells(row: Row, peers: Sequence[str] = (REFERENCE,)) -> Cells:
    """Formats one benchmark result as table cells: each server's value, and the ratios to the better peer.

    The values come from the repetition with the median ratio. Ratios are computed after rounding, so that
    they match the printed values. The CPU ratio is an exception: CPU times are not printed, so it is the
    median over all repetitions.
    """
    ours, pure, *theirs = (_rounded(row.value(name)) for name in (STARLING.name, PURE_PYTHON.name, *peers))

    def to_better(value: float | None) -> str:
        return _ratio(min(filter(None, (ratio(value, each, row.unit) for each in theirs)), default=None))

    return (
        row.title,
        *(figure(each, row.unit) for each in (ours, *theirs)),
        to_better(ours),
        _ratio(row.cpu_ratio(STARLING.name)),
        figure(pure, row.unit),
        to_better(pure),
    )


def _decimals(value: float) -> int:
    """Returns the number of decimal places that shows at least three significant digits."""
    return max(0, 2 - math.floor(math.log10(abs(value)))) if value else 2


def _rounded(value: float | None) -> float | None:
    return None if value is None else round(value, _decimals(value))


def figure(value: float | None, unit: str) -> str:
    """Formats a result with at least three significant digits."""
    return "" if value is None else f"{value:,.{0 if unit == COUNT else _decimals(value)}f}{unit}"


def _ratio(value: float | None) -> str:
    return "" if value is None else f"{value:.2f}"


def line(of: Cells) -> str:
    """Formats a line of the table for the terminal."""
    return f"{of[0]:<58}{''.join(f' {cell:>13}' for cell in of[1:])}".rstrip()
