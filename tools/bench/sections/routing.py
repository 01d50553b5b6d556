"""Measures the standalone port of three shards beside twemproxy in front of three Redis servers."""

from __future__ import annotations

import shutil
from contextlib import ExitStack, closing
from functools import partial
from typing import NamedTuple

import psutil

from starling.cluster.node.os.system import pinned_to
from starling.tools.bench.harness.load import KEYS, PIPELINED_FACTOR, Load, fill_strings
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import (
    CLUSTER,
    SERVER_CORE,
    WAIT_TIMEOUT_S,
    Program,
    error_of,
    running,
    server_folder,
)
from starling.tools.lib.client.connection import Client
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import start_detached

_SHARDS = 3
_KEY = "key:__rand_int__"
_COMMANDS = {"GET": ["GET", _KEY], "SET": ["SET", _KEY, "abc"], "MGET of 10": ["MGET", *[_KEY] * 10]}
_KEYS_PER_S = 200_000
"""Converts a plan's seconds to requests. A run must be long, because CPU time is counted in ticks."""
_TICK_S = 0.01
_TWEMPROXY_CONFIG = """\
shards:
  listen: {host}:{port}
  redis: true
  servers:
"""


class Shards(NamedTuple):
    """The port that gets the load, and all processes that serve it."""

    name: str
    port: int
    pids: list[int]

    def cpu_s(self) -> float:
        return float(sum(sum(psutil.Process(pid).cpu_times()[:2]) for pid in self.pids))


def run_routing(plan: Plan) -> Rows:
    """All servers and the proxy share one core, and the load generator has the other."""
    keys = min(plan.keys, KEYS) or KEYS
    with ExitStack() as stack:
        targets = [
            (_start_cluster if each.is_starling else _start_twemproxy)(stack, each) for each in plan.programs
        ]
        for target in targets:
            with closing(Client((HOST, target.port), timeout_s=WAIT_TIMEOUT_S)) as client:
                wait_until("the shards", partial(error_of, client, "MGET", "a", "b", "c"), WAIT_TIMEOUT_S)
                fill_strings(client, keys)
        for title, args in _COMMANDS.items():
            requests = (plan.requests or int(plan.seconds * _KEYS_PER_S)) // args.count(_KEY)
            for load in Load(title, args, plan.seconds, keys=keys).at_each_depth(requests):
                yield from run_rounds(plan, targets, partial(_measure, load))


def _measure(load: Load, target: Shards) -> list[Reading]:
    count = max(load.requests * (PIPELINED_FACTOR if load.pipeline > 1 else 1), load.clients * load.pipeline)
    before_s = target.cpu_s()
    load.send(target.port, count)
    return [Reading(load.title, count / max(target.cpu_s() - before_s, _TICK_S), id=load.row_id)]


def _start_cluster(stack: ExitStack, program: Program) -> Shards:
    first, entry = free_port(_SHARDS), free_port()
    ports = range(first, first + _SHARDS)
    options = [*CLUSTER, "--cluster-seeds", " ".join(f"{HOST}:{port}" for port in ports)]
    options += ["--cluster-shards", str(_SHARDS), "--cluster-replicas", "0", "--cluster-settle-ms", "0"]
    nodes = [stack.enter_context(running(program, *options, port=port)) for port in ports]
    nodes[0].client.call("CONFIG", "SET", "standalone-port", entry)
    return Shards(program.name, entry, [node.pid for node in nodes])


def _start_twemproxy(stack: ExitStack, program: Program) -> Shards:
    proxy = shutil.which("nutcracker") or shutil.which("nutcracker", path="/usr/sbin")
    if proxy is None:
        raise AdminError("twemproxy is not installed (Debian: apt install nutcracker)")
    servers = [stack.enter_context(running(program)) for _ in range(_SHARDS)]
    folder, port = stack.enter_context(server_folder()), free_port()
    lines = "".join(f"    - {HOST}:{server.port}:1\n" for server in servers)
    (folder / "proxy.yml").write_text(_TWEMPROXY_CONFIG.format(host=HOST, port=port) + lines)
    command = [proxy, "--conf-file=proxy.yml", f"--stats-addr={HOST}", f"--stats-port={free_port()}"]
    with pinned_to(SERVER_CORE):
        process = start_detached(command, folder, folder / "proxy.log")
    stack.callback(process.wait)
    stack.callback(process.kill)
    return Shards(program.name, port, [process.pid, *(server.pid for server in servers)])
