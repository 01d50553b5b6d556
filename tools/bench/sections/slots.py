"""Measures how fast slots migrate, both when they are empty and when they hold small keys.

It compares redis-cli, which moves one slot at a time, with `starling reshard`.
"""

from __future__ import annotations

import itertools
import shutil
import subprocess
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial

from starling.protocol.keyslot import key_slot
from starling.tools.bench.harness.load import TIMEOUT_S, fill
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds, side_by_side
from starling.tools.bench.harness.servers import WAIT_TIMEOUT_S, BenchCluster, Program, cluster, cpu_s
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.progress import SilentProgress
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.check import check
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.migration import plan as plans
from starling.tools.lib.migration.move import Method, move_slots
from starling.tools.lib.nodes.topology import Cluster, Member

SLOTS = 200
DURABLE_SLOTS = 1000
KEYS = 100_000
NODE_TIMEOUT_MS = 15_000
EMPTY_SLOTS, FILLED_SLOTS, FILLED_KEYS = 500, 1820, 65_000
IDLE_S = 5.0


def run_slots(plan: Plan) -> Rows:
    """Measures slots migrated per second in three-node clusters, with redis-cli and with `starling
    reshard`.
    """
    with side_by_side(cluster(each, 0, NODE_TIMEOUT_MS) for each in plan.programs) as clusters:
        for content in ("empty slots", f"slots with {KEYS // 16384} small keys each"):
            if content != "empty slots":
                for each in clusters:
                    _fill(each)
            for tool, move in (("redis-cli", _by_redis_cli), ("starling reshard", _by_starling)):
                yield from run_rounds(plan, clusters, partial(_read, f"{content}, {tool}", move, SLOTS))


def run_durable_reshard(plan: Plan) -> Rows:
    """Measures `starling reshard` with an fsync on every write, key by key and with its default method.

    There are no replicas, because only Starling would wait for them.
    """
    start = partial(cluster, appendonly="yes", appendfsync="always")
    with side_by_side(start(each, 0, NODE_TIMEOUT_MS) for each in plan.programs) as clusters:
        for each in clusters:
            _fill(each)
        for method in (Method.KEYS, Method.AUTO):
            title = f"slots with {KEYS // 16384} small keys each, --method {method}"
            move = partial(_by_starling, method=method)
            yield from run_rounds(plan, clusters, partial(_read, title, move, DURABLE_SLOTS))


def run_six_nodes(plan: Plan) -> Rows:
    """Measures the cluster's own work on three primaries and their replicas, with Starling's defaults."""
    yield from run_rounds(plan, plan.programs, read_six_nodes)


def read_six_nodes(program: Program) -> list[Reading]:
    durability = {"appendonly": "yes", "appendfsync": "always"}
    durability |= {"cluster-write-acks": "auto"} if program.is_starling else {}
    with cluster(program, 1, NODE_TIMEOUT_MS, **durability) as nodes:
        _, idle_s = _timed(nodes, lambda *_: time.sleep(IDLE_S), 0, rest_s=IDLE_S)
        cli_s, cli_cpu_s = _timed(nodes, _by_redis_cli, EMPTY_SLOTS)
        with _topology(nodes) as topology:
            source = _ends(topology)[0]
            moving = frozenset(sorted(source.slots)[:FILLED_SLOTS])
            keys = (key for number in itertools.count() if key_slot(key := b"key:%d" % number) in moving)
            fill(
                topology.client(source),
                (("SET", key, "x" * 100) for key in itertools.islice(keys, FILLED_KEYS)),
            )
        atomic_s, _ = _timed(nodes, partial(_by_starling, method=Method.AUTO), FILLED_SLOTS)
    return [
        Reading("idle CPU time of all nodes", idle_s * 1000 / IDLE_S, " ms/s"),
        Reading("redis-cli's reshard: time per empty slot", cli_s * 1000 / EMPTY_SLOTS, " ms"),
        Reading("redis-cli's reshard: CPU of all nodes per slot", cli_cpu_s * 1000 / EMPTY_SLOTS, " ms"),
        Reading(
            f"starling reshard of {FILLED_SLOTS:,} slots with {FILLED_KEYS:,} keys", atomic_s * 1000, " ms"
        ),
    ]


def _ends(topology: Cluster) -> list[Member]:
    """Orders the primaries by their last slots, which a move of the lowest ones leaves unchanged."""
    return sorted(topology.primaries, key=lambda member: max(member.slots))


def _timed(nodes: BenchCluster, move: Move, count: int, rest_s: float = 0) -> tuple[float, float]:
    """Returns the time of a move from the first primary to the second, and the CPU time of all nodes."""
    wait_until("all nodes to agree", lambda: _problem(nodes), WAIT_TIMEOUT_S)
    with _topology(nodes) as topology:
        (source, target, _), clients = _ends(topology), [*map(topology.client, topology.members)]
        cpu_s(*clients)  # The first INFO costs more than later ones.
        time.sleep(rest_s)
        before_s, began_s = cpu_s(*clients, with_children=True), time.monotonic()
        move(topology, source, target, count)
        return time.monotonic() - began_s, cpu_s(*clients, with_children=True) - before_s


Move = Callable[[Cluster, Member, Member, int], None]


def _read(title: str, move: Move, count: int, nodes: BenchCluster) -> list[Reading]:
    wait_until("all nodes to agree about the last move", lambda: _problem(nodes), WAIT_TIMEOUT_S)
    with _topology(nodes) as topology:
        source, *_, target = sorted(topology.primaries, key=lambda member: -len(member.slots))
        began_s = time.monotonic()
        move(topology, source, target, count)
        return [Reading(title, count / (time.monotonic() - began_s))]


def _topology(nodes: BenchCluster) -> closing[Cluster]:
    return closing(Cluster((HOST, nodes.local.layout.port)))


def _problem(nodes: BenchCluster) -> str:
    with _topology(nodes) as topology:
        health = check(topology)
    return "" if health.is_healthy else "; ".join(health.lines())


def _by_redis_cli(topology: Cluster, source: Member, target: Member, count: int) -> None:
    where = f"{topology.entry[0]}:{topology.entry[1]}"
    args = ["--cluster-from", source.id, "--cluster-to", target.id, "--cluster-slots", str(count)]
    redis_cli_cluster("reshard", where, *args)


def redis_cli_cluster(*args: str, timeout_s: float = TIMEOUT_S) -> None:
    """Runs a subcommand of `redis-cli --cluster`. Raises AdminError if it fails."""
    program = shutil.which("redis-cli")
    if program is None:
        raise AdminError("redis-cli is not installed (Debian: apt install redis-tools)")
    command = [program, "--cluster", *args, "--cluster-yes"]
    # Use a pipe, whose EOF is noticed at once. Without it, subprocess polls for the exit only every 50 ms.
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout_s)
    if done.returncode:
        raise AdminError(f"redis-cli --cluster {args[0]} failed: {(done.stdout + done.stderr)[-300:]}")


def _by_starling(
    topology: Cluster, source: Member, target: Member, count: int, method: Method = Method.KEYS
) -> None:
    moving = plans.take({source.id: source.slots}, target.id, count)
    move_slots(topology, moving, SilentProgress(), method=method)


def _fill(nodes: BenchCluster) -> None:
    with _topology(nodes) as topology:
        keys = [f"key:{number}" for number in range(KEYS)]
        for member in topology.primaries:
            own = [key for key in keys if key_slot(key.encode()) in member.slots]
            fill(topology.client(member), (("SET", key, "x" * 20) for key in own))
