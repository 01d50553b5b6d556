"""Measures the CPU time that a node needs to relay a request to its primary (standalone-port), beside what a
node needs to serve it and what HAProxy needs to forward it to the same primary.
"""

from __future__ import annotations

import shutil
from contextlib import ExitStack, closing
from functools import partial
from typing import NamedTuple

import psutil

from starling.cluster.node.os.system import pinned_to
from starling.tools.bench.harness.load import KEYS, PIPELINED_FACTOR, PIPELINES, Load, fill_strings
from starling.tools.bench.harness.results import TIMES, Plan, Row, Rows, alternate, row_of
from starling.tools.bench.harness.servers import (
    LOAD_CORE,
    SERVER_CORE,
    STARLING,
    WAIT_TIMEOUT_S,
    RunningServer,
    error_of,
    running,
    server_folder,
    unsharded_options,
    wait_until_ready,
)
from starling.tools.lib.client.connection import Client, info
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import start_detached

_REQUESTS_PER_S = 300_000
"""Converts a plan's seconds to requests. A run must be long, because CPU time is counted in ticks."""
_HAPROXY_CONFIG = """\
global
    nbthread 1
    maxconn 200
listen relay
    mode tcp
    timeout connect 5s
    timeout client 1h
    timeout server 1h
    bind {host}:{port}
    server primary {host}:{primary}
"""


class Target(NamedTuple):
    """The port that gets the load, and the process whose CPU time is measured."""

    name: str
    port: int
    pid: int


def run_relay(plan: Plan) -> Rows:
    """The measured process has a core of its own. The primary behind it shares the load generator's."""
    haproxy = shutil.which("haproxy") or shutil.which("haproxy", path="/usr/sbin")
    with ExitStack() as stack:
        node = stack.enter_context(running(STARLING))
        fill_strings(node.client, KEYS)
        primary_port, relay = _start_cluster(stack)
        targets = [relay, Target("serving node", node.port, node.pid)]
        if haproxy is not None:
            targets.append(_start_haproxy(stack, haproxy, primary_port))
        for suffix, pipeline in PIPELINES.items():
            count = plan.requests or int(plan.seconds * _REQUESTS_PER_S)
            count *= PIPELINED_FACTOR if pipeline > 1 else 1
            load = Load("GET", ["GET", "key:__rand_int__"], plan.seconds, pipeline=pipeline)
            rounds = alternate(plan, targets, partial(_cpu_us, load, count))
            for name in rounds[0]:
                yield _row(f"GET{suffix}: {name}", " us CPU", [each[name] for each in rounds])
            for name in list(rounds[0])[1:]:
                ratios = [each[name] / each["relay"] for each in rounds if each["relay"]]
                yield _row(f"GET{suffix}: {name} / relay", TIMES, ratios or [0.0])
    if haproxy is None:
        raise AdminError("HAProxy's rows skipped: it is not installed (Debian: apt install haproxy)")


def _row(title: str, unit: str, values: list[float]) -> Row:
    # A row without a peer shows its middle round, so sorting makes that the median.
    return row_of(title, unit, *({STARLING.name: value} for value in sorted(values)))


def _cpu_us(load: Load, count: int, target: Target) -> float:
    process = psutil.Process(target.pid)
    before_s = sum(process.cpu_times()[:2])
    load.send(target.port, count)
    return float(sum(process.cpu_times()[:2]) - before_s) / count * 1e6


def _start_cluster(stack: ExitStack) -> tuple[int, Target]:
    """Starts an unsharded cluster with data, and returns the primary's standalone port and a relay."""
    first = free_port(6)
    primary, relay, other = (
        stack.enter_context(running(STARLING, *unsharded_options(first, port), core=core, port=port))
        for port, core in enumerate((LOAD_CORE, SERVER_CORE, LOAD_CORE), first)
    )
    wait_until("the replicas to sync", lambda: _lacks_replicas(primary, relay, other), WAIT_TIMEOUT_S)
    if _lacks_replicas(primary):
        primary.client.call("CLUSTER", "FAILOVER")
        wait_until("the failover", lambda: _lacks_replicas(primary), WAIT_TIMEOUT_S)
    for node in (primary, relay):
        wait_until_ready(node.client)
    fill_strings(primary.client, KEYS)
    primary.client.call("WAIT", 2, int(WAIT_TIMEOUT_S * 1000))
    return first + 3, Target("relay", first + 4, relay.pid)


def _lacks_replicas(*nodes: RunningServer) -> str:
    lines = (str(info(node.client, "replication").get("slave1", "")) for node in nodes)
    return "" if any("online" in line for line in lines) else "the primary lacks a replica"


def _start_haproxy(stack: ExitStack, program: str, primary_port: int) -> Target:
    folder, port = stack.enter_context(server_folder()), free_port()
    (folder / "haproxy.cfg").write_text(_HAPROXY_CONFIG.format(host=HOST, port=port, primary=primary_port))
    with pinned_to(SERVER_CORE):
        process = start_detached([program, "-db", "-f", "haproxy.cfg"], folder, folder / "haproxy.log")
    stack.callback(process.wait)
    stack.callback(process.kill)
    with closing(Client((HOST, port))) as client:
        wait_until("HAProxy to start", lambda: error_of(client, "PING"), WAIT_TIMEOUT_S)
    return Target("HAProxy", port, process.pid)
