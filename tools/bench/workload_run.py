"""Runs the workload sections on Starling and its peers, and reports the results."""

from __future__ import annotations

import os
import shlex
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path

import typer

from starling.tools.bench.harness.peers import PEERS, newest_peers
from starling.tools.bench.harness.results import Plan, Row, matches
from starling.tools.bench.harness.run import BUILD, run, system
from starling.tools.bench.harness.servers import BASELINE, PURE_PYTHON, STARLING, Program
from starling.tools.bench.reports import page, records, table, workload_report
from starling.tools.bench.reports.json_output import row_json
from starling.tools.bench.workloads.catalog import WORKLOADS, row_ids
from starling.tools.lib.console.drawing import require_matplotlib
from starling.tools.lib.console.interrupts import interrupted_once
from starling.tools.lib.errors import AdminError

_FIELDS = {name: name.lower() for name in (STARLING.name, *PEERS)} | {PURE_PYTHON.name: "pure_python"}
"""The CSV file's column for each server."""


def default_plan(*, quick: bool, rows: Sequence[str]) -> Plan:
    """Returns the sizes of a run. Selected rows are measured for longer, so that small changes show."""
    if quick:
        return Plan((), 1, 0.02, 100_000, rows=rows)
    return Plan((), 5, 0.1, 1_000_000, rows=rows) if rows else Plan((), 3, 0.04, 1_000_000)


def sections_with(patterns: Sequence[str], names: Sequence[str]) -> list[str]:
    """Returns those of the named sections that have a matching row. Each pattern must match some row."""
    ids = row_ids()
    found = set()
    for pattern in patterns:
        matching = {name for name in names if any(matches(row_id, pattern) for row_id in ids[name])}
        if not matching:
            raise typer.BadParameter(
                f"no row matches {pattern!r} in the sections {', '.join(names)}; "
                "IDs look like hget:small or memory:set-100"
            )
        found |= matching
    return [name for name in names if name in found]


def run_workloads(
    names: Sequence[str], plan: Plan, node: str, baseline: str, say: Callable[[str], None], write: Path | None
) -> dict[str, object]:
    """Runs the named sections, and returns the data for --json.

    Starling and its peers are measured besides `plan.programs`. `node` is the command that starts Starling,
    if it is not this build, and `baseline` that of an earlier build to compare with.
    """
    if write is not None:
        page.require(write, records.WORKLOADS)
    peers = newest_peers()
    starling = replace(STARLING, command=_command(node)) if node else STARLING
    earlier = [Program(BASELINE, _command(baseline))] if baseline else []
    plan = replace(plan, programs=[starling, *earlier, *peers, *plan.programs])
    servers = [program.name for program in plan.programs]
    versions = [f"{peer.name} {version}" for peer, version in peers.items()]
    machine = ", ".join([system(), f"Starling as `{node}`" if node else BUILD, *versions])
    say(machine)
    results: dict[str, list[Row]] = {}
    failures = {}

    def add(rows: list[Row], row: Row) -> None:
        rows.append(row)
        say(table.line(workload_report.cells(row, servers)))

    with interrupted_once(force=True):
        for name in names:
            say("\n" + table.line((WORKLOADS[name].title, *workload_report.columns(servers)[1:])))
            failures[name] = run(WORKLOADS[name], plan, partial(add, results.setdefault(name, [])))
            if failures[name]:
                say(failures[name])
    for line in workload_report.summary(results, servers):
        say(line)
    if failed := ", ".join(name for name in names if failures[name]):
        say(f"The summary is incomplete, because these sections ended early: {failed}.")
    if write is not None:
        if failed:
            raise AdminError(f"{write} was not updated, because these sections ended early: {failed}")
        _write(write, f"{machine}. Huge collections have {plan.keys:,} elements.", results, servers, say)
    sections = {
        name: {"rows": list(map(row_json, results[name])), "failure": failures[name]} for name in names
    }
    return {
        "machine": machine,
        "sections": sections,
        "summary": list(map(asdict, workload_report.headlines(results))),
    }


def _write(
    path: Path,
    machine: str,
    results: workload_report.Results,
    servers: Sequence[str],
    say: Callable[[str], None],
) -> None:
    servers = [name for name in servers if name in _FIELDS]
    fields = [*(_FIELDS[name] for name in servers), "ratio"]
    rows = [
        records.record(records.WORKLOADS, WORKLOADS[name].title, fields, workload_report.cells(row, servers))
        for name, section in results.items()
        for row in section
    ]
    page.write_workloads(path, machine, rows)
    try:
        require_matplotlib()
    except AdminError as error:
        say(f"The plot was not updated, because {error}")
    else:
        page.draw(path)


def _command(text: str) -> tuple[str, ...]:
    try:
        # Servers are started with this copy of Starling on PYTHONPATH, where it would hide the other build.
        return ("env", f"PYTHONPATH={os.environ.get('PYTHONPATH', '')}", *shlex.split(text))
    except ValueError as error:
        raise typer.BadParameter(f"{text!r} is not a valid command: {error}") from error
