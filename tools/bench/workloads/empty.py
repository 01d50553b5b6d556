"""Measures a server without data: its time to start, its memory and its CPU time while idle."""

from __future__ import annotations

import time
from functools import partial

import psutil

from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import CLUSTER, Program, cpu_s, started
from starling.tools.bench.sections.startup import wait_until_listening

_MODES = {"standalone": (), "cluster": CLUSTER}
_UNITS = {"start": " ms", "memory": " MB", "private": " MB", "idle": " ms/s"}
_IDLE_FACTOR = 25
"""A server idles this many times as long as a command is measured."""


def empty_ids() -> list[str]:
    return [f"empty:{mode}:{figure}" for mode in _MODES for figure in _UNITS]


def run_empty(plan: Plan) -> Rows:
    for mode in _MODES:
        if any(plan.selects(f"empty:{mode}:{figure}") for figure in _UNITS):
            rows = run_rounds(plan, plan.programs, partial(_read, mode, plan.seconds * _IDLE_FACTOR))
            yield from (row for row in rows if plan.selects(row.id))


def _read(mode: str, idle_s: float, program: Program) -> list[Reading]:
    began_s = time.monotonic()
    with started(program, _MODES[mode]) as node:
        wait_until_listening(node)
        node.admin.call("PING")
        start_s = time.monotonic() - began_s
        memory = psutil.Process(node.pid).memory_info()
        cpu_s(node.admin)  # The first INFO costs more than later ones.
        before_s = cpu_s(node.admin)
        time.sleep(idle_s)
        idle = (cpu_s(node.admin) - before_s) / idle_s
    values = start_s * 1000, memory.rss / 1e6, (memory.rss - getattr(memory, "shared", 0)) / 1e6, idle * 1000
    return [
        Reading(f"empty:{mode}:{figure}", value, unit, id=f"empty:{mode}:{figure}")
        for (figure, unit), value in zip(_UNITS.items(), values, strict=True)
    ]
