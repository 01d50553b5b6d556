"""Compares the gossip of real Starling and Redis processes with the simulator's models of both.

It measures idle bus traffic and the time until every node marks a dead primary as FAIL. Usage: `python -m
tests.e2e.reality --plot FILE.png`.

Starling's bytes come from CLUSTER INFO, and Redis's from the kernel's counters for its bus sockets. Neither
includes TCP, UDP or IP headers. FAIL times come from the logs, whose lines are the same on both servers and
have millisecond timestamps.
"""

from __future__ import annotations

import argparse
import json
import random
import re
import statistics
import subprocess
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from pathlib import Path

from starling.tools.bench.harness.servers import server_folder
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.local.processes import NODE_COMMAND
from starling.tools.sim.cores.measure import Case
from starling.tools.sim.cores.runs import measured
from tests.e2e.cluster import RunningCluster

LATENCY_MS = 0.1
"""The loopback latency that the simulator assumes."""

SETTLE_S = 20.0
TIMEOUT_S = 300.0
_LOG_LINE = re.compile(
    r"\S+ (\d+ \w+ \d+ \d+:\d+:\d+\.\d+) . (?:Marking node|FAIL message received from \w+ about) (\w+)"
)


@dataclass
class Measured:
    """One row of results: the idle cluster bus traffic per node, and for each killed primary the seconds
    until the first and the last other node marked it as FAIL.
    """

    who: str
    node_timeout_ms: int
    bytes_s: float = 0.0
    messages_s: float = 0.0
    first_s: list[float] = field(default_factory=list)
    last_s: list[float] = field(default_factory=list)


def real(who: str, args: argparse.Namespace, node_timeout_ms: int) -> Measured:
    """Measures idle cluster bus traffic and failure detection time on real Starling or redis-server
    processes.
    """
    command = [args.server] if who == "Redis" else NODE_COMMAND
    found = Measured(who, node_timeout_ms)
    with server_folder() as folder:
        options = {"cluster-node-timeout": str(node_timeout_ms), "loglevel": "verbose"}
        with RunningCluster(folder, args.primaries, args.replicas, command=command, **options) as cluster:
            cluster.wait_until_ok(TIMEOUT_S)
            time.sleep(SETTLE_S)
            sent_bytes = _bytes_of_redis if who == "Redis" else _bytes_of_starling
            found.bytes_s, found.messages_s = _rates(cluster, sent_bytes, args.window_s)
            for round_ in range(args.rounds):
                first_s, last_s = _crash(cluster, random.Random(round_))
                found.first_s.append(first_s)
                found.last_s.append(last_s)
    return found


def _rates(
    cluster: RunningCluster, sent_bytes: Callable[[RunningCluster], int], window_s: float
) -> tuple[float, float]:
    before, started_s = (sent_bytes(cluster), _messages(cluster)), time.monotonic()
    time.sleep(window_s)
    after, took_s = (sent_bytes(cluster), _messages(cluster)), time.monotonic() - started_s
    share = took_s * len(cluster.local.node_dirs)
    return (after[0] - before[0]) / share, (after[1] - before[1]) / share


def _messages(cluster: RunningCluster) -> int:
    return cluster.total("cluster_stats_messages_sent")


def _bytes_of_starling(cluster: RunningCluster) -> int:
    return cluster.total("cluster_stats_bytes_sent")


def _bytes_of_redis(cluster: RunningCluster) -> int:
    """Returns the bytes sent on all bus sockets. Both ends of each link are on this machine."""
    first, last = cluster.port + 10_000, cluster.port + 10_000 + len(cluster.local.node_dirs) - 1
    ends = [f"( {end} >= :{first} and {end} <= :{last} )" for end in ("sport", "dport")]
    command = ["ss", "-tinH", "state", "established", " or ".join(ends)]
    text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    return sum(int(count) for count in re.findall(r"bytes_sent:(\d+)", text))


def _crash(cluster: RunningCluster, choice: random.Random) -> tuple[float, float]:
    """Kills a primary. Returns the seconds until the first and the last other node marked it as FAIL."""
    victim = choice.choice(cluster.primaries())
    port = victim.address[1]
    others = [node_dir for node_dir in cluster.local.node_dirs if node_dir.port != port]
    ends = {node_dir: node_dir.log.stat().st_size for node_dir in others}
    killed_s = time.time()
    cluster.kill(port)
    seen: dict[int, float] = {}

    def missing() -> str:
        for node_dir in others:
            if node_dir.port not in seen:
                at_s = _logged_fail(node_dir.log, ends[node_dir], victim.id)
                if at_s is not None:
                    seen[node_dir.port] = at_s - killed_s
        return "" if len(seen) == len(others) else f"{len(seen)} of {len(others)} nodes have it"

    wait_until("FAIL everywhere", missing, TIMEOUT_S)
    cluster.restart(port)
    cluster.wait_until_ok(TIMEOUT_S)
    return min(seen.values()), max(seen.values())


def _logged_fail(log: Path, begin: int, node_id: str) -> float | None:
    """Returns the Unix time of the first log line after offset `begin` that marks the node as FAIL."""
    with log.open("rb") as file:
        file.seek(begin)
        for line in file.read().decode(errors="replace").splitlines():
            found = _LOG_LINE.match(line)
            if found is not None and found[2] == node_id:
                return datetime.strptime(found[1], "%d %b %Y %H:%M:%S.%f").timestamp()
    return None


def simulated(who: str, args: argparse.Namespace, node_timeout_ms: int) -> Measured:
    """Measures idle cluster bus traffic and failure detection time in the simulator, which runs either
    Starling's gossip code or a model of Redis's heartbeats.
    """
    prefix = "redis-" if who == "Redis" else ""
    count = args.primaries * (args.replicas + 1)
    found = Measured(f"{who}, simulated", node_timeout_ms)
    cases = [
        Case(count, args.primaries, seed=seed, latency_ms=LATENCY_MS, node_timeout_ms=node_timeout_ms,
             duration_ms=int(args.window_s * 1000))
        for seed in range(1, args.seeds + 1)
    ]  # fmt: skip
    rest = [outcome.figures for outcome in measured(f"{prefix}idle", cases)]
    found.bytes_s = statistics.median(figures["bytes_per_node_s"] or 0.0 for figures in rest)
    found.messages_s = statistics.median(figures["messages_per_node_s"] or 0.0 for figures in rest)
    for outcome in measured(f"{prefix}crash", cases):
        found.first_s.append(min(outcome.times_ms) / 1000)
        found.last_s.append(max(outcome.times_ms) / 1000)
    return found


def table(rows: Sequence[Measured]) -> str:
    """Formats the results as a Markdown table."""
    lines = [
        "| node-timeout | who | bytes/s a node | messages/s a node | first FAIL | last FAIL (range) |",
        "|---|---|---|---|---|---|",
    ]
    for row in rows:
        first_s, last_s = statistics.median(row.first_s), statistics.median(row.last_s)
        lines.append(
            f"| {row.node_timeout_ms / 1000:g} s | {row.who} | {row.bytes_s:,.0f} | {row.messages_s:.1f} "
            f"| {first_s:.2f} s | {last_s:.2f} s ({min(row.last_s):.2f} to {max(row.last_s):.2f}) |"
        )
    return "\n".join(lines)


def draw(rows: Sequence[Measured], path: Path) -> None:
    """Plots the idle cluster bus traffic, and the times from killing a primary until the nodes marked it as
    FAIL.
    """
    from matplotlib.backends.backend_agg import FigureCanvasAgg
    from matplotlib.figure import Figure

    figure = Figure(figsize=(13, 0.45 * len(rows) + 2), layout="constrained")
    FigureCanvasAgg(figure)
    traffic, times = figure.subplots(1, 2, sharey=True)
    names = [f"{row.who}, {row.node_timeout_ms / 1000:g} s" for row in rows]
    traffic.set_yticks(range(len(rows)), names)
    traffic.invert_yaxis()
    for y, row in enumerate(rows):
        color = "tab:red" if "Redis" in row.who else "tab:blue"
        shade = 0.4 if "simulated" in row.who else 0.9
        traffic.barh(y, row.bytes_s, color=color, alpha=shade)
        traffic.annotate(f" {row.bytes_s:,.0f}", (row.bytes_s, y), va="center")
        times.plot(row.first_s, [y - 0.12] * len(row.first_s), "|", color=color, alpha=shade, markersize=9)
        times.plot(row.last_s, [y + 0.12] * len(row.last_s), "o", color=color, alpha=shade, markersize=4)
    traffic.set(title="At rest", xlabel="bytes a second a node (logarithmic)", xscale="log")
    traffic.margins(x=0.15)
    times.set(title="From a crash to FAIL: first node |, last node o", xlabel="seconds", xlim=(0, None))
    times.grid(axis="x", alpha=0.3)
    figure.savefig(path, dpi=100)


def main() -> None:
    """Measures real and simulated Starling and Redis clusters for each node timeout, and prints the
    results.
    """
    parser = argparse.ArgumentParser(prog="python -m tests.e2e.reality")
    parser.add_argument("--primaries", type=int, default=20)
    parser.add_argument("--replicas", type=int, default=1)
    parser.add_argument("--node-timeouts-ms", type=int, nargs="+", default=[5000, 15000])
    parser.add_argument("--window-s", type=float, default=60.0)
    parser.add_argument("--rounds", type=int, default=5, help="kills of real primaries")
    parser.add_argument("--seeds", type=int, default=20, help="of each simulation")
    parser.add_argument("--server", default="redis-server")
    parser.add_argument("--plot", type=Path)
    parser.add_argument("--json", type=Path)
    args = parser.parse_args()
    rows: list[Measured] = []
    for node_timeout_ms in args.node_timeouts_ms:
        for who in ("Starling", "Redis"):
            rows.append(real(who, args, node_timeout_ms))
            rows.append(simulated(who, args, node_timeout_ms))
            print(*rows[-2:], sep="\n", flush=True)
    print(table(rows))
    if args.json is not None:
        args.json.write_text(json.dumps([asdict(row) for row in rows], indent=1) + "\n")
    if args.plot is not None:
        draw(rows, args.plot)


if __name__ == "__main__":
    main()
