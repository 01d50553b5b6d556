"""`starling bench`: Starling and redis-server side by side on this machine."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable
from dataclasses import asdict, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

import typer

from starling.hot_path import IS_COMPILED
from starling.tools.bench import plot, table
from starling.tools.bench.results import Plan, Row
from starling.tools.bench.run import machine, run, single_interrupt
from starling.tools.bench.sections import SECTIONS, Section
from starling.tools.bench.servers import PURE_PYTHON, STARLING, redis_server
from starling.tools.drawing import require_matplotlib
from starling.tools.output import say

app = typer.Typer()

_QUICK = 2 / 15
"""Of the time that the sections have."""
_WITH_INTERPRETED = 2
"""So many times as long they may take with a third server, which is the slowest."""


def _names(text: str) -> list[str]:
    """What --only names, in the order of the table."""
    wanted = [name.strip() for name in text.split(",")] if text else list(SECTIONS)
    unknown = [name for name in wanted if name not in SECTIONS]
    if unknown:
        raise typer.BadParameter(f"there is no {unknown[0]!r}, but {', '.join(SECTIONS)}")
    return [name for name in SECTIONS if name in wanted]


@app.command()
def bench(
    only: Annotated[
        str, typer.Option(metavar="NAME,...", help=f"Some sections: {', '.join(SECTIONS)}.")
    ] = "",
    quick: Annotated[
        bool, typer.Option("--quick", help="One short round of each: whether it works, not how fast it is.")
    ] = False,
    interpreted: Annotated[
        bool, typer.Option("--interpreted", help="Measure the interpreted hot path beside the compiled one.")
    ] = False,
    write: Annotated[
        Path | None,
        typer.Option(
            metavar="PAGE",
            help="Put the table into this Markdown page, and a plot beside it, section by section.",
        ),
    ] = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print all readings as JSON, in the end.")] = False,
) -> None:
    """Measures Starling and redis-server in turns, and prints the medians of their ratios."""
    names = _names(only)
    if write is not None:
        table.require_page(write)
        require_matplotlib()
    programs = [STARLING, redis_server(), *([PURE_PYTHON] if interpreted and IS_COMPILED else [])]
    plan = Plan(programs, 1, 0.1, 30_000) if quick else Plan(programs, 5, 0.3, 1_000_000)
    report = _ignore if as_json else say
    report(machine())
    report(table.line(table.COLUMNS if len(programs) > 2 else table.COLUMNS[: table.PURE_PYTHON_RATIO - 1]))
    readings = {}
    share = (_QUICK if quick else 1) * (_WITH_INTERPRETED if PURE_PYTHON in programs else 1)
    with single_interrupt():
        for name in names:
            deadline_s = time.monotonic() + SECTIONS[name].limit_s * share
            readings[name], lines = _measure(SECTIONS[name], replace(plan, deadline_s=deadline_s), report)
            if write is not None:
                _write(write, SECTIONS[name].title, lines)
    if as_json:
        sys.stdout.write(json.dumps({"machine": machine(), "sections": readings}) + "\n")


def _ignore(line: str) -> None:
    """Says nothing."""


def _measure(
    section: Section, plan: Plan, report: Callable[[str], None]
) -> tuple[dict[str, object], list[table.Cells]]:
    """One section, as JSON and as lines of the table."""
    rows: list[Row] = []
    lines = [table.heading(section.title, f"{datetime.now(UTC):%Y-%m-%d}")]
    report(f"\n{section.title}")

    def add(row: Row) -> None:
        rows.append(row)
        lines.append(table.cells(row))
        report(table.line(lines[-1]))

    reason = run(section, plan, add)
    if reason:
        lines.append(table.remark(reason))
        report(reason)
    return {"rows": [asdict(row) for row in rows], "failure": reason}, lines


def _write(page: Path, title: str, lines: list[table.Cells]) -> None:
    titles = [section.title for section in SECTIONS.values()]
    merged = table.merged(page, machine(), {title: lines}, titles)
    plot.save(table.plot_of(page), merged)
    table.write(page, machine(), merged)
