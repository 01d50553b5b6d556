"""Measures how long a client's GET waits while the server does heavy work."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial

from starling.cluster.node.os.system import raise_descriptor_limit
from starling.tools.bench.harness.probe import probed
from starling.tools.bench.harness.results import Plan, Rows, alternate, row_of
from starling.tools.bench.harness.servers import running
from starling.tools.bench.workloads.aged import settle, start_defragmenting
from starling.tools.bench.workloads.aging import DELETE, EXPIRE, Phase, Template
from starling.tools.bench.workloads.connections import (
    TIMEOUT_S,
    Connection,
    RejectedError,
    exchange,
    pipelines,
)
from starling.tools.bench.workloads.datasets import Request
from starling.tools.bench.workloads.targets import Target
from starling.tools.lib.client.connection import info
from starling.tools.lib.client.waiting import wait_until

_FIGURES = ("p99", "longest")
_UNIT = " ms"
_CLIENTS = 900
_DURATION_FACTOR = 25
"""Repeated requests go on for this many times as long as a command is measured."""
_PAUSE_S = 0.01
_MONITORED_PAUSE_S = 0.25
_EXPIRING_FIELDS = b"""for field = 1, tonumber(ARGV[1]) do
    redis.call('HSET', KEYS[1], field, 'v')
    redis.call('HPEXPIRE', KEYS[1], 1, 'FIELDS', 1, field)
end"""


def wait_ids() -> list[str]:
    return [f"wait:{name}:{figure}" for name in _WORK for figure in _FIGURES]


def run_waits(plan: Plan) -> Rows:
    """Each kind of work gets new servers. They are not pinned, since a forked child would share the core."""
    for name in _WORK:
        ids = [f"wait:{name}:{figure}" for figure in _FIGURES]
        if not any(map(plan.selects, ids)):
            continue
        errors: dict[str, str] = {}
        with ExitStack() as stack:
            targets = [Target(stack.enter_context(running(each, core=None)), stack) for each in plan.programs]
            rounds = alternate(plan, targets, partial(_read, name, plan, errors))
        for at, row_id in enumerate(ids):
            values = ({of: waits_ms[at] for of, waits_ms in each.items() if waits_ms} for each in rounds)
            if plan.selects(row_id):
                yield replace(row_of(row_id, _UNIT, *values), errors=errors)


def _read(work: str, plan: Plan, errors: dict[str, str], target: Target) -> list[float]:
    try:
        return _WORK[work](target, plan)
    except RejectedError as error:
        errors[target.name] = str(error)
        return []


def _populate(target: Target, keys: int, value_bytes: int) -> None:
    if target.client.call("DBSIZE") < keys:
        target.client.call("DEBUG", "POPULATE", keys, "key", value_bytes, timeout_s=TIMEOUT_S)


def _repeat(
    target: Target, plan: Plan, requests: Sequence[Request], clients: int, pause_s: float = _PAUSE_S
) -> list[float]:
    chunks = list(pipelines(([each] for each in requests), 1))
    with probed(target.server.port) as waits_ms:
        until_s = time.monotonic() + plan.seconds * _DURATION_FACTOR
        while time.monotonic() < until_s:
            deque(exchange(target.connections[:clients], chunks), 0)
            time.sleep(pause_s)
    return waits_ms


def _monitoring(sections: Request, pause_s: float, target: Target, plan: Plan) -> list[float]:
    _populate(target, plan.keys, 100)
    raise_descriptor_limit(2 * _CLIENTS)
    with ExitStack() as stack:
        for _ in range(_CLIENTS - len(target.connections)):
            stack.enter_context(closing(Connection(target.server.port, greeting=[(b"PING",)])))
        requests = [
            (b"INFO", *sections),
            (b"CLIENT", b"LIST"),
            (b"MEMORY", b"STATS"),
            (b"CONFIG", b"GET", b"*"),
        ]
        return _repeat(target, plan, requests, 1, pause_s)


def _info(target: Target, plan: Plan) -> list[float]:
    _populate(target, plan.keys, 100)
    return _repeat(target, plan, [(b"INFO",)], 1)


def _large_values(target: Target, plan: Plan) -> list[float]:
    return _repeat(target, plan, [(b"SET", b"large", b"x" * 10_000_000), (b"GET", b"large")], 2)


def _until_zero(target: Target, request: Request, section: str, field: str) -> list[float]:
    """Starts background work with a request, and probes until an INFO field is 0 or gone."""

    def left() -> str:
        return "" if info(target.client, section).get(field, "0") == "0" else f"{field} is not 0"

    with probed(target.server.port) as waits_ms:
        target.client.call(*request, timeout_s=TIMEOUT_S)
        wait_until(f"{target.name}'s background work", left, TIMEOUT_S)
    return waits_ms


def _bgsave(target: Target, plan: Plan) -> list[float]:
    _populate(target, 3 * plan.keys, 100)
    return _until_zero(target, (b"BGSAVE",), "persistence", "rdb_bgsave_in_progress")


def _flush(target: Target, plan: Plan) -> list[float]:
    _populate(target, plan.keys // 2, 200)
    return _until_zero(target, (b"FLUSHALL", b"ASYNC"), "memory", "lazyfree_pending_objects")


def _age(target: Target, keys: int, template: Template) -> None:
    target.client.call("FLUSHALL", "SYNC", timeout_s=TIMEOUT_S)
    _populate(target, keys, 200)
    target.send(list(pipelines(Phase([template], range(keys), spares_tenth=template is DELETE).requests())))


def _expiry(target: Target, plan: Plan) -> list[float]:
    target.client.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    _age(target, plan.keys // 10, EXPIRE)
    return _until_zero(target, (b"DEBUG", b"SET-ACTIVE-EXPIRE", 1), "keyspace", "db0")


def _field_expiry(target: Target, plan: Plan) -> list[float]:
    call = partial(target.client.call, timeout_s=TIMEOUT_S)
    call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    # The clock stands still in a script, so all fields get the same expiry.
    target.send(list(pipelines([[(b"EVAL", _EXPIRING_FIELDS, 1, b"hash", plan.keys * 6 // 10)]])))
    with probed(target.server.port) as waits_ms:
        call("HGET", "hash", 1)
        call("DEBUG", "SET-ACTIVE-EXPIRE", 1)
        wait_until(f"{target.name}'s expiry", lambda: "fields remain" * call("EXISTS", "hash"), TIMEOUT_S)
    return waits_ms


def _defrag(target: Target, plan: Plan) -> list[float]:
    _age(target, plan.keys // 2, DELETE)
    target.client.call("CONFIG", "RESETSTAT")
    with probed(target.server.port) as waits_ms:
        start_defragmenting(target.client)
        settle([target])
    target.client.call("CONFIG", "SET", "activedefrag", "no")
    if info(target.client, "stats")["active_defrag_hits"] == "0":
        raise RejectedError("the server did not defragment")
    return waits_ms


_WORK: dict[str, Callable[[Target, Plan], list[float]]] = {
    "info": _info,
    "monitoring": partial(_monitoring, (), _PAUSE_S),
    "monitored": partial(_monitoring, (b"everything",), _MONITORED_PAUSE_S),
    "large-values": _large_values,
    "bgsave": _bgsave,
    "defrag": _defrag,
    "expiry": _expiry,
    "field-expiry": _field_expiry,
    "flush": _flush,
}
"""Each function prepares a server, makes it work, and returns the figures of probed()."""
