"""The `starling bench` subcommand, which measures Starling and redis-server side by side on this machine."""

from __future__ import annotations

import json
import math
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from starling.hot_path import IS_COMPILED
from starling.tools.bench.harness.peers import newest_peers
from starling.tools.bench.harness.results import Plan, Row
from starling.tools.bench.harness.run import Section, machine, run
from starling.tools.bench.harness.servers import PURE_PYTHON, STARLING, Program, redis_server
from starling.tools.bench.reports import page, table
from starling.tools.bench.reports.json_output import row_json
from starling.tools.bench.reports.records import BENCHMARK, Record, record
from starling.tools.bench.sections.catalog import PUBLISHED, SECTIONS
from starling.tools.bench.workload_run import default_plan, run_workloads, sections_with
from starling.tools.bench.workloads.catalog import WORKLOADS
from starling.tools.lib.console.drawing import require_matplotlib
from starling.tools.lib.console.interrupts import interrupted_once
from starling.tools.lib.console.output import say

app = typer.Typer()

_QUICK = 2 / 15
"""With --quick, the time limit of each group of benchmarks is multiplied by this factor."""
_WITH_PURE_PYTHON = 2
"""The benchmarks' time limits are multiplied by this factor when the slow pure-Python build is measured
too.
"""
_SIZED_BY_KEYS = (
    "memory",
    "snapshots",
    "replay",
    "restarts",
    "shapes",
    "aged",
    "waits",
    "large",
    "growth",
    "flat",
)

Requests = Annotated[
    int | None,
    typer.Option(
        min=1000,
        help="Requests per throughput measurement, and five times as many when pipelined (but not in "
        "the workloads). By default, each measurement lasts a fixed time.",
    ),
]
Keys = Annotated[
    int | None,
    typer.Option(
        min=0,
        help="Keys in the memory, snapshots, replay and restarts sections; 0 leaves these out. The default "
        "is 1000000, or 30000 with --quick. In the workloads, it is the size of the largest collections "
        "(100000 with --quick).",
    ),
]
Only = Annotated[
    str,
    typer.Option(
        metavar="NAME,...",
        help=f"Run only these sections: {', '.join(SECTIONS)}; or of the workloads: {', '.join(WORKLOADS)}.",
    ),
]
Workloads = Annotated[
    bool,
    typer.Option(
        "--workloads",
        help="Measure CPU time for every data command and five application mixes, and memory for every data "
        "shape, beside the newest installed Redis and Valkey.",
    ),
]
RowPatterns = Annotated[
    str,
    typer.Option(
        "--rows", metavar="GLOB,...", help="Measure only these workload rows, such as set:ex,'z*',mix:cache."
    ),
]
Peers = Annotated[
    bool,
    typer.Option(
        "--peers", help="Compare with the newest installed Redis and Valkey, not the redis-server on PATH."
    ),
]
Quick = Annotated[
    bool, typer.Option("--quick", help="Run one short round per row. The results are only a rough check.")
]
Rounds = Annotated[int | None, typer.Option(min=1, help="How often each row is measured.")]
Node = Annotated[
    str,
    typer.Option(
        metavar="COMMAND",
        help="Run the workloads on another build of Starling, such as '/opt/old/bin/starling node'.",
    ),
]
Baseline = Annotated[
    str,
    typer.Option(
        metavar="COMMAND", help="Also run the workloads on this earlier build, and compare the means with it."
    ),
]
Profiles = Annotated[
    Path | None,
    typer.Option(
        metavar="DIR", file_okay=False, help="Keep the callgrind files of the instructions section here."
    ),
]
Interpreted = Annotated[bool, typer.Option("--interpreted", help="Also measure the pure-Python build.")]
Page = Annotated[
    Path | None,
    typer.Option(
        metavar="PAGE",
        help="Write a summary between the markers of this Markdown page, and next to it a CSV file of all "
        "rows and an SVG plot.",
    ),
]


def _names(text: str, *, workloads: bool, for_page: bool) -> list[str]:
    """Parses --only, and returns the names of the selected benchmark groups in the order in which they
    run.
    """
    if not text and workloads:
        return [name for name, section in WORKLOADS.items() if not section.is_optional]
    if not text:
        extra = PUBLISHED if for_page else ()
        return [name for name, section in SECTIONS.items() if not section.is_optional or name in extra]
    wanted = [name.strip() for name in text.split(",")]
    known = [*([] if workloads else SECTIONS), *WORKLOADS]
    unknown = [name for name in wanted if name not in known]
    if unknown:
        raise typer.BadParameter(f"unknown section {unknown[0]!r}; choose from {', '.join(known)}")
    if not (set(wanted) <= set(SECTIONS) or set(wanted) <= set(WORKLOADS)):
        raise typer.BadParameter(f"the workload sections ({', '.join(WORKLOADS)}) need a run of their own")
    return [name for name in known if name in wanted]


@app.command()
def bench(
    only: Only = "",
    workloads: Workloads = False,
    rows: RowPatterns = "",
    peers: Peers = False,
    quick: Quick = False,
    rounds: Rounds = None,
    requests: Requests = None,
    keys: Keys = None,
    interpreted: Interpreted = False,
    node: Node = "",
    baseline: Baseline = "",
    profiles: Profiles = None,
    write: Page = None,
    as_json: Annotated[
        bool, typer.Option("--json", help="Print the readings of all rounds as JSON instead of the table.")
    ] = False,
) -> None:
    """Benchmark Starling against redis-server on this machine.

    The servers are measured alternately over several rounds, and each row shows the round with the median
    ratio. The ratio is Starling / redis-server for throughput and redis-server / Starling for time and
    memory, so above 1 always means that Starling is better. With --peers or --workloads, the ratio is to the
    better of Redis and Valkey.
    """
    patterns = [pattern.strip().lower() for pattern in rows.split(",")] if rows else []
    for_page = write is not None and not quick
    names = _names(only, workloads=workloads or bool(rows), for_page=for_page)
    if patterns:
        names = sections_with(patterns, names if only else list(WORKLOADS))
    names = [name for name in names if keys != 0 or name not in _SIZED_BY_KEYS]
    if not names:
        raise typer.BadParameter("--keys 0 leaves out every section that --only selects")
    if profiles is not None and "instructions" not in names:
        raise typer.BadParameter("--profiles applies only to the instructions section")
    report: Callable[[str], None] = (lambda _: None) if as_json else say
    pure_python = [PURE_PYTHON] if interpreted and IS_COMPILED else []
    if names[0] in WORKLOADS:
        if write is not None and rows:
            raise typer.BadParameter("--write records whole sections, so it cannot select rows")
        plan = replace(default_plan(quick=quick, rows=patterns), programs=pure_python, profiles=profiles)
        found = run_workloads(names, _sized(plan, rounds, requests, keys), node, baseline, report, write)
    elif node or baseline:
        raise typer.BadParameter(f"--{'node' if node else 'baseline'} applies only to the workloads")
    else:
        if write is not None:
            page.require(write, BENCHMARK)
            require_matplotlib()
        others = _peers(newest=peers)
        programs = [STARLING, *others, *pure_python]
        plan = Plan(programs, 1, 0.1, 30_000) if quick else Plan(programs, 5, 0.3, 1_000_000)
        share = (_QUICK if quick else 1) * (_WITH_PURE_PYTHON if pure_python else 1) * len(others)
        # The time limits would leave rows off the page, or cut short a larger run that the user asked for.
        if for_page or requests or (keys or 0) > plan.keys or (rounds or 0) > plan.rounds:
            share = math.inf
        found = _run_sections(names, _sized(plan, rounds, requests, keys), share, report, write)
    if as_json:
        sys.stdout.write(json.dumps(found) + "\n")


def _peers(*, newest: bool) -> list[Program]:
    if newest:
        return [replace(peer, name=f"{peer.name.lower()}-server") for peer in newest_peers()]
    return [redis_server()]


def _sized(plan: Plan, rounds: int | None, requests: int | None, keys: int | None) -> Plan:
    return replace(plan, rounds=rounds or plan.rounds, requests=requests or 0, keys=keys or plan.keys)


def _run_sections(
    names: list[str], plan: Plan, share: float, report: Callable[[str], None], write: Path | None
) -> dict[str, object]:
    """Runs each section for at most `share` times its time limit, and returns the data for --json."""
    report(described := machine(plan.peers))
    peers = [each.name for each in plan.peers]
    report(table.line(table.columns(peers, has_pure_python=PURE_PYTHON in plan.programs)))
    readings = {}
    with interrupted_once(force=True):
        for name in names:
            deadline_s = time.monotonic() + SECTIONS[name].limit_s * share
            readings[name], records = _measure(SECTIONS[name], replace(plan, deadline_s=deadline_s), report)
            if write is not None:
                page.write_section(write, described, records, [each.title for each in SECTIONS.values()])
                page.draw(write)
    return {"machine": machine(plan.peers, for_json=True), "sections": readings}


def _measure(
    section: Section, plan: Plan, report: Callable[[str], None]
) -> tuple[dict[str, object], list[Record]]:
    """Runs one group of benchmarks, and returns its results both as JSON data and for the CSV file."""
    rows: list[Row] = []
    peers = [each.name for each in plan.peers]
    report(f"\n{section.title}")

    def add(row: Row) -> None:
        rows.append(row)
        report(table.line(table.cells(row, peers)))

    reason = run(section, plan, add)
    records = [record(BENCHMARK, section.title, table.fields(peers), table.cells(row, peers)) for row in rows]
    if reason:
        records.append(Record(BENCHMARK, section.title, reason))
        report(reason)
    return {"rows": [row_json(row) for row in rows], "failure": reason}, records
