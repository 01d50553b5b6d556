"""Stores benchmark rows in a CSV file, with the figures rounded as the terminal shows them."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from starling.tools.bench.reports.table import Cells
from starling.tools.lib.errors import AdminError

BENCHMARK, WORKLOADS = "benchmark", "workloads"
"""The two suites: `starling bench` and `starling bench --workloads`."""

_FIGURE = re.compile(r"(-?[\d,.]*)(.*)")
_FIGURE_FIELDS = ("starling", "redis", "valkey", "pure_python")


class Record(NamedTuple):
    """One line of the CSV file. A line without any figure gives the reason why its section ended early."""

    suite: str
    section: str
    row: str
    unit: str = ""
    starling: str = ""
    redis: str = ""
    valkey: str = ""
    ratio: str = ""
    cpu_ratio: str = ""
    pure_python: str = ""
    pure_python_ratio: str = ""
    outdated: str = ""
    """Why the row no longer describes the code. It is set by hand, and keeps the row off the page and the
    plot until its section is measured again.
    """


def record(suite: str, section: str, fields: Sequence[str], cells: Cells) -> Record:
    """Converts a line of a results table, whose first cell is the title. `fields` names the other cells."""
    values = dict(zip(fields, cells[1:], strict=True))
    for name in _FIGURE_FIELDS:
        if values.get(name) and (match := _FIGURE.fullmatch(values[name])):
            values |= {name: match[1].replace(",", ""), "unit": match[2].strip()}
    return Record(suite, section, cells[0], **values)


def read(path: Path) -> list[Record]:
    """Returns the file's rows, or none if it does not exist. Raises AdminError for any other file."""
    try:
        with path.open(encoding="utf-8-sig", newline="") as file:
            header, *lines = [line for line in csv.reader(file) if line] or [list(Record._fields)]
    except FileNotFoundError:
        return []
    except (OSError, ValueError, csv.Error) as error:
        raise AdminError(f"{path} cannot be read: {error}") from error
    if tuple(header) != Record._fields or any(len(line) != len(header) for line in lines):
        raise AdminError(f"{path} must have the columns {','.join(Record._fields)}")
    return [Record(*line) for line in lines]


def write(path: Path, records: Iterable[Record]) -> None:
    """Replaces the file."""
    with path.open("w", encoding="utf-8", newline="") as file:
        csv.writer(file, lineterminator="\n").writerows([Record._fields, *records])


def worst_first(records: Iterable[Record]) -> list[Record]:
    """Returns the current rows that have a ratio, in its order."""
    current = (each for each in records if each.ratio and not each.outdated)
    return sorted(current, key=lambda each: float(each.ratio))
