"""Measures the time without service after faults of a primary, beside Redis with three Sentinels."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from itertools import cycle, product

from starling.cluster.node.os.system import limit_file_size
from starling.tools.bench.harness.deployments import Machine, deployment
from starling.tools.bench.harness.peers import with_newest_redis
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import Program
from starling.tools.lib.client.connection import Arg, Client
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST

TIMEOUT_MS = 5000
"""cluster-node-timeout, down-after-milliseconds and busy-reply-threshold."""
_GIVE_UP_S = 90
_POLL_S = 0.01


def _signal(number: int, machines: Sequence[Machine]) -> None:
    os.kill(machines[0].nodes[0].pid, number)


def _fill_disk(machines: Sequence[Machine]) -> None:
    """Makes every write to a file fail. Unlike a small file system, that needs no privileges."""
    if not limit_file_size(machines[0].nodes[0].pid, 0):
        raise AdminError("remaining rows skipped: this system cannot limit another process's file size")
    _send(machines[0], "SET", "unsaved", "value")


def _run_stuck_script(machines: Sequence[Machine]) -> None:
    _send(machines[0], "EVAL", "redis.call('SET', KEYS[1], 1) while true do end", 1, "partial")


def _cut_power(machines: Sequence[Machine]) -> None:
    """Kills every process, and starts those of the replicas' machines again."""
    for machine in reversed(machines):  # The primary dies last, so that no failover begins.
        for node in machine.nodes:
            os.kill(node.pid, signal.SIGKILL)
    for machine in machines[1:]:
        for node in machine.nodes:
            node.end()
            node.start()


FAULTS: dict[str, Callable[[Sequence[Machine]], None]] = {
    "crash": partial(_signal, signal.SIGKILL),
    "hang": partial(_signal, signal.SIGSTOP),
    "stuck script": _run_stuck_script,
    "power cut": _cut_power,
    "full disk": _fill_disk,
}


def run_outages(plan: Plan) -> Rows:
    programs, version = with_newest_redis(plan.programs, (7, 2))  # WAITAOF needs 7.2.
    for fault, is_durable in product(FAULTS, (False, True)):
        (row,) = run_rounds(plan, programs, partial(read, fault=fault, is_durable=is_durable))
        yield replace(row, title=f"{row.title} (Redis {version})", id=row.title)


def read(program: Program, fault: str, *, is_durable: bool) -> list[Reading]:
    """Times a new deployment from the fault until a former replica acknowledges a write."""
    with deployment(program, TIMEOUT_MS, is_durable=is_durable) as machines:
        began_s = time.monotonic()
        FAULTS[fault](machines)
        replicas = cycle(machines[1:])
        while not _serves(successor := next(replicas), machines[1:]):
            if time.monotonic() - began_s > _GIVE_UP_S:
                raise AdminError(f"{program.name} accepted no write within {_GIVE_UP_S} s of a {fault}")
            time.sleep(_POLL_S)
        seconds = time.monotonic() - began_s
        with closing(Client((HOST, successor.port))) as client:
            if client.call("MGET", "before", "partial") != [b"fault", None]:
                raise AdminError(f"{program.name} has wrong data after a {fault}")
    return [Reading(f"{fault}, {'always and write acks' if is_durable else 'everysec'}", seconds, " s")]


def _serves(machine: Machine, sentinels: Sequence[Machine]) -> bool:
    with suppress(AdminError), closing(Client((HOST, machine.port))) as client:
        is_named = any(each.primary_port() == machine.port for each in sentinels)
        return is_named and client.call("SET", "after", "fault") == b"OK"
    return False


def _send(machine: Machine, *request: Arg) -> None:
    """Sends a request that may never be answered."""
    with suppress(AdminError), closing(Client((HOST, machine.port))) as client:
        client.call(*request, timeout_s=0.1)
