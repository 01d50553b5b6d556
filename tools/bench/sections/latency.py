"""Measures p50 and p99 latency of SET and GET at half of the maximum throughput."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from starling.cluster.node.os.system import pinned_to
from starling.tools.bench.harness.load import TIMEOUT_S, Load
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds, side_by_side
from starling.tools.bench.harness.servers import LOAD_CORE, RunningServer, running
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.processes import environment

REQUESTS = {"SET": ("SET", "key", "abc"), "GET": ("GET", "key")}
DURATION_FACTOR = 2
"""A latency measurement lasts this many times longer than a throughput measurement, because a percentile
needs more samples than an average.
"""
ROUNDS_FACTOR = 5
"""Latency is measured this many times more often than throughput, because on a virtual machine p99 varies
tenfold between measurements.
"""


def run_latency(plan: Plan) -> Rows:
    """Measures the SET and GET latency of each server at the same request rate: half of the slowest server's
    unpipelined throughput.
    """
    with side_by_side(map(running, plan.programs)) as servers:
        for name, args in REQUESTS.items():
            load = Load(name, args, plan.seconds)
            half = min(load(server)[0].value for server in servers) / 2
            title, seconds = f"{name}, {half:,.0f}/s", plan.seconds * DURATION_FACTOR
            read = partial(paced, title=title, requests_per_s=half, seconds=seconds, request=args)
            yield from run_rounds(replace(plan, rounds=plan.rounds * ROUNDS_FACTOR), servers, read)


def paced(
    server: RunningServer, title: str, requests_per_s: float, seconds: float, request: Sequence[str]
) -> list[Reading]:
    """Sends requests at a fixed rate from a subprocess, and returns their p50 and p99 latency. Raises
    AdminError if the subprocess fails.
    """
    args = [str(server.port), str(requests_per_s), str(seconds), *request]
    with pinned_to(LOAD_CORE):
        ended = subprocess.run(
            [sys.executable, "-P", "-m", "starling.tools.bench.harness.paced", *args],
            env=environment(),
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
        )
    if ended.returncode:
        raise AdminError(f"the latency client failed: {ended.stderr.strip().splitlines()[-1]}")
    return [
        Reading(f"{title}: {name}", float(value), " ms")
        for name, value in zip(("p50", "p99"), ended.stdout.split(), strict=True)
    ]
