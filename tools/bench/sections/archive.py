"""Measures `starling archive run` beside one server, and the tools that read its folder."""

from __future__ import annotations

import secrets
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import psutil

from starling.cluster.node.os.system import pinned_to
from starling.tools.bench.harness.load import Load, fill
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import (
    LOAD_CORE,
    STARLING,
    Program,
    RunningServer,
    cpu_s,
    running,
    server_folder,
    start_replica,
)
from starling.tools.lib.archives.catalog import open_catalog
from starling.tools.lib.client.connection import config
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.storage.locations import Folder
from starling.tools.testing.cluster import Cluster

_CLI = (STARLING.command[0], "-P", *STARLING.command[1:-1])
_SETS = Load("", ["SET", "key:__rand_int__", secrets.token_hex(50)], 0, pipeline=16)
_TIMEOUT_S = 600
_POLL_S = 0.1
_DELETED_KEYS = 5000
_LOST_KEYS = 1000


class _Cost(NamedTuple):
    """That of a tool with its temporary node."""

    time_s: float
    cpu_s: float
    memory_bytes: int


def run_archive(plan: Plan) -> Rows:
    with running(STARLING) as server:
        yield from run_rounds(plan, [server], lambda each: _read_costs(each, plan.keys))
    for keys in (plan.keys // 10, plan.keys):
        with running(STARLING) as server:
            fill(server.client, (("SET", f"data:{number}", secrets.token_hex(500)) for number in range(keys)))
            once = Plan(plan.programs, 1, plan.seconds, keys)
            yield from run_rounds(once, [server], lambda each: _read_sizes(each, plan.keys))
    yield from run_rounds(plan, [STARLING], _read_lost_shard)


@contextmanager
def _archiving(port: int) -> Iterator[tuple[psutil.Process, Path]]:
    """Yields an archiver and its folder, once that has a restore point."""
    with server_folder() as folder:
        command = [*_CLI, "archive", "run", f"{HOST}:{port}", "archive"]
        with pinned_to(LOAD_CORE):
            process = subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL)
        with process:
            try:
                _await_point(folder / "archive")
                yield psutil.Process(process.pid), folder / "archive"
            finally:
                process.kill()


def _point_s(folder: Path) -> float:
    return open_catalog(Folder(folder)).point_at(None).time_ms / 1000


def _await_point(folder: Path, server: RunningServer | None = None) -> None:
    """Waits for any restore point, or for one with all writes that the server has."""
    offset = server.client.call("ROLE")[1] if server else 0

    def missing() -> str:
        try:
            shard = open_catalog(Folder(folder)).point_at(None).shards[0]
        except AdminError as error:
            return str(error)
        return "" if shard.state.offset >= offset else "it lacks writes"

    wait_until("a restore point", missing, _TIMEOUT_S)


def _write(server: RunningServer, writes: int) -> float:
    """Returns the server's CPU seconds."""
    before_s = cpu_s(server.client)
    _SETS.send(server.port, writes)
    return cpu_s(server.client) - before_s


def _watch(server: RunningServer, writes: int, archiver: psutil.Process, folder: Path) -> tuple[float, ...]:
    """Writes, and returns the server's CPU seconds, the worst lag, and the archiver's most memory."""
    _SETS.send(server.port, 1000)  # An idle server gets no new points.
    _await_point(folder, server)
    lag_s, memory = 0.0, 0
    with ThreadPoolExecutor(1) as pool:
        writing, is_done = pool.submit(_write, server, writes), False
        while not is_done:
            time.sleep(_POLL_S)
            is_done = writing.done()
            lag_s = max(lag_s, time.time() - _point_s(folder))
            memory = max(memory, archiver.memory_info().rss)
    _await_point(folder, server)
    return writing.result(), lag_s, memory


def _read_costs(server: RunningServer, writes: int) -> list[Reading]:
    _write(server, writes // 2)  # New keys cost more than overwritten ones.
    with ExitStack() as stack:
        start_replica(server, stack)
        replicated_s = _write(server, writes)
    with _archiving(server.port) as (archiver, folder):
        before_s = sum(archiver.cpu_times()[:2])
        archived_s, lag_s, _ = _watch(server, writes, archiver, folder)
        own_s = sum(archiver.cpu_times()[:2]) - before_s
        logs = {
            name: _run(folder, "archive", "log", ".", *name.split()) for name in ("", "--json", "--summary")
        }
    return [
        *(
            Reading(f"SETs per CPU second: log {name}".strip(), writes / it.cpu_s)
            for name, it in logs.items()
        ),
        Reading("The memory of log", logs[""].memory_bytes / 1e6, " MB"),
        Reading("SETs per CPU second: primary with a replica", writes / replicated_s),
        Reading("SETs per CPU second: primary with an archiver", writes / archived_s),
        Reading("SETs per CPU second: archiver", writes / max(own_s, 0.01)),
        Reading("Worst age of the newest restore point", lag_s * 1000, " ms"),
    ]


def _time_load(server: RunningServer) -> float:
    """Returns the seconds in which an empty node that is already running loads the server's RDB file."""
    server.client.call("SAVE", timeout_s=_TIMEOUT_S)
    with running(STARLING) as node:
        saved, loaded = (Path(str(config(each.client, "dir")), "dump.rdb") for each in (server, node))
        saved.rename(loaded)
        start_s = time.monotonic()
        node.client.call("DEBUG", "RELOAD", "NOSAVE", timeout_s=_TIMEOUT_S)
        return time.monotonic() - start_s


def _run(folder: Path, *arguments: str) -> _Cost:
    """Runs a subcommand in the archive's folder."""
    start_s, memory_bytes = time.monotonic(), 0
    with psutil.Popen([*_CLI, *arguments], cwd=folder, stdout=subprocess.DEVNULL) as tool:
        while tool.status() != psutil.STATUS_ZOMBIE:
            with suppress(psutil.NoSuchProcess):
                family = (tool, *tool.children())
                memory_bytes = max(memory_bytes, sum(each.memory_info().rss for each in family))
            time.sleep(_POLL_S / 2)
        used_s = sum(tool.cpu_times()[:4])
        if tool.wait():
            raise AdminError(f"`starling {arguments[0]}` failed")
    return _Cost(time.monotonic() - start_s, used_s, memory_bytes)


def _restore(folder: Path, keys: int) -> _Cost:
    with running(STARLING) as target:
        cost = _run(folder, "restore", f"{HOST}:{target.port}", ".", "--yes")
        if target.client.call("DBSIZE") != keys:
            raise AdminError("the restore lacks keys")
    return cost


def _undo_flush(server: RunningServer, folder: Path, keys: int) -> _Cost:
    server.client.call("FLUSHALL", timeout_s=_TIMEOUT_S)
    return _undo(server, folder, keys, "--last-flush")


def _undo_deletions(server: RunningServer, folder: Path, keys: int) -> _Cost:
    server.client.pipeline(
        [("DEL", f"data:{number}") for number in range(0, keys, -(-keys // _DELETED_KEYS))]
    )
    return _undo(server, folder, keys, "--command", "DEL")


def _undo(server: RunningServer, folder: Path, keys: int, *options: str) -> _Cost:
    cost = _run(
        folder, "undo", f"{HOST}:{server.port}", ".", *options, "--list", f"../list{options[0]}", "--yes"
    )
    if server.client.call("DBSIZE") != keys:
        raise AdminError("the undo lacks keys")
    return cost


def _read_sizes(server: RunningServer, writes: int) -> list[Reading]:
    keys, load_s = server.client.call("DBSIZE"), _time_load(server)
    data = f"{keys:,} values of 1 kB"
    readings = [Reading(f"A node loads {data}", load_s * 1000, " ms")]
    with _archiving(server.port) as (archiver, folder):
        costs = {f"Restore of {data}": _restore(folder, keys)}
        server.client.call("APPEND", "data:0", "0")
        _await_point(folder, server)
        costs[f"Restore of {data} and a later write"] = _restore(folder, keys)
        costs[f"Undo of a few deletions among {data}"] = _undo_deletions(server, folder, keys)
        costs[f"Undo of a flush of {data}"] = _undo_flush(server, folder, keys)
        memory = _watch(server, writes, archiver, folder)[2]
    for title, cost in costs.items():
        readings.append(Reading(title, cost.time_s * 1000, " ms"))
        readings.append(Reading(f"{title}, against the load", cost.time_s / load_s, " times"))
        readings.append(Reading(f"{title}, memory", cost.memory_bytes / 1e6, " MB"))
    return [*readings, Reading(f"The archiver's memory with {data}", memory / 1e6, " MB")]


def _read_lost_shard(_program: Program) -> list[Reading]:
    """Restores a cluster of three shards with replicas and default durability, and then one lost shard."""
    with Cluster(replicas=1, write_acks="auto", appendonly="yes", appendfsync="always") as cluster:
        entry, lost, _ = primaries = cluster.primaries()
        cluster.client().mset_nonatomic({f"data:{number}": number for number in range(3 * _LOST_KEYS)})
        with _archiving(entry.port) as (archiver, folder):
            archiver.kill()
            for each in primaries:
                each.admin.call("FLUSHALL")
            restore = "restore", f"{HOST}:{entry.port}", ".", "--yes"
            whole_s = _run(folder, *restore).time_s
            for each in cluster.shard_of(lost):
                each.kill()
            time.sleep(3 * cluster.options.node_timeout_ms / 1000)
            lost_s = _run(folder, *restore, "--lost-shards").time_s
    title = f"Restore of a lost shard with about {_LOST_KEYS:,} keys"
    return [
        Reading(title, lost_s * 1000, " ms"),
        Reading("Restore of three such shards", whole_s * 1000, " ms"),
        Reading(f"{title}, against all three", lost_s / whole_s, " times"),
    ]
