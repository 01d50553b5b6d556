"""Latency at half load."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace

from starling.tools.admin.client import AdminError
from starling.tools.bench.figures import Plan, Reading, Rows, in_turns
from starling.tools.bench.load import TIMEOUT_S, Load
from starling.tools.bench.servers import LOAD_CORE, Subject, on_core, running
from starling.tools.up.processes import environment

REQUESTS = {"SET": ("SET", "key", "abc"), "GET": ("GET", "key")}
TIMES_LONGER = 2
"""A percentile needs longer runs than an average."""
TIMES_MORE = 5
"""And more rounds: on a virtual machine the p99 of one and the same server differs tenfold between them."""


def run_latency(plan: Plan) -> Rows:
    """All servers get the same rate: half of what the slowest can do for clients that wait."""
    with ExitStack() as stack:
        subjects = [stack.enter_context(running(program)) for program in plan.programs]
        for name, words in REQUESTS.items():
            load = Load(name, words, plan.seconds)
            half = min(load(subject)[0].value for subject in subjects) / 2

            def read(subject: Subject, name: str = name, half: float = half) -> list[Reading]:
                return paced(
                    subject, f"{name}, {half:,.0f}/s", half, plan.seconds * TIMES_LONGER, REQUESTS[name]
                )

            yield from in_turns(replace(plan, rounds=plan.rounds * TIMES_MORE), subjects, read)


def paced(
    subject: Subject, title: str, requests_per_s: float, seconds: float, request: Sequence[str]
) -> list[Reading]:
    """p50 and p99. Raises AdminError."""
    words = [str(subject.port), str(requests_per_s), str(seconds), *request]
    with on_core(LOAD_CORE):
        ended = subprocess.run(
            [sys.executable, "-P", "-m", "starling.tools.bench.paced", *words],
            env=environment(),
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
        )
    if ended.returncode:
        raise AdminError(f"the client has failed: {ended.stderr.strip().splitlines()[-1]}")
    return [
        Reading(f"{title}: {name}", float(value), " ms")
        for name, value in zip(("p50", "p99"), ended.stdout.split(), strict=True)
    ]
