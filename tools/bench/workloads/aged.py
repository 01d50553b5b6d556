"""Measures resident memory after the workloads of aging.py, and the accuracy of `used_memory` during them."""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import replace

from starling.tools.bench.harness.results import Plan, Rows, row_of
from starling.tools.bench.workloads.aging import Aging, agings
from starling.tools.bench.workloads.connections import TIMEOUT_S, pipelines
from starling.tools.bench.workloads.scripted_cache import SCRIPTED_ID, run_scripted_cache
from starling.tools.bench.workloads.targets import Target, fresh_targets, send_to_all
from starling.tools.lib.client.connection import Client, ServerError, info

RESIDENT, ERROR = "resident", "error"
_UNITS = {RESIDENT: " MB", ERROR: " %"}
_FLOOR_BYTES = 1_000_000
"""Smaller amounts count as this much, because a ratio between them would be noise."""
_COUNTED_KEYS = 20_000
_TABLE_BYTES = re.compile(rb"bytes beyond MEMORY USAGE: (-?\d+)")
"""The slots' tables and the field expiry index, in the reply to DEBUG HTSTATS."""
_SETTLE_S_MAX, _POLL_S = 25, 0.1
_STEADY_S = 1.5
"""Longer than the second that a server may take to notice fragmentation."""


def aged_ids() -> list[str]:
    return [f"{name}:{figure}" for name in agings(1) for figure in _UNITS] + [SCRIPTED_ID]


def run_aged(plan: Plan) -> Rows:
    """Runs each selected workload once, on new servers."""
    for standalone in (True, False):
        selected = {
            name: aging
            for name, aging in agings(plan.keys).items()
            if aging.standalone == standalone and any(plan.selects(f"{name}:{each}") for each in _UNITS)
        }
        with closing(fresh_targets(plan.programs, len(selected), standalone=standalone)) as started:
            for (name, aging), targets in zip(selected.items(), started, strict=True):
                for figure, values in _measure(aging, targets).items():
                    if plan.selects(row_id := f"{name}:{figure}"):
                        yield row_of(row_id, _UNITS[figure], values)
    yield from run_scripted_cache(plan)


def _measure(aging: Aging, targets: Sequence[Target]) -> dict[str, dict[str, float]]:
    # What a server allocates on the first use of a command belongs to the empty server.
    for phase in aging.phases:
        targets = send_to_all(targets, pipelines(replace(phase, numbers=phase.numbers[:4]).requests()))
    empty_used = {target: _prepare(aging, target.client) for target in targets}
    empty_resident = {target: target.resident_bytes() for target in targets}
    errors: dict[Target, list[float]] = {each: [] for each in targets if each.server.program.is_starling}

    def check() -> None:
        for target, found in errors.items():
            found.append(used_memory_error(target.client, empty_used[target]))

    for phase in aging.phases:
        half = len(phase.numbers) // 2
        for numbers in (phase.numbers[:half], phase.numbers[half:]):
            targets = send_to_all(targets, pipelines(replace(phase, numbers=numbers).requests()))
            check()
    settle(targets, purge=True)
    grown = {each.name: each.resident_bytes() - empty_resident[each] for each in targets}
    check()
    return {
        RESIDENT: {name: max(size, _FLOOR_BYTES) / 1e6 for name, size in grown.items()},
        ERROR: {each.name: 100 * max(errors[each], key=abs) for each in targets if each in errors},
    }


def _prepare(aging: Aging, client: Client) -> int:
    """Empties and configures a server, and returns its `used_memory`."""
    _live_bytes(client)
    start_defragmenting(client)
    client.call_all([("FLUSHALL", "SYNC"), ("MEMORY", "PURGE")])
    used = _used_bytes(client)
    if aging.limit_bytes:
        limit = used + max(aging.limit_bytes, _FLOOR_BYTES)
        client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", limit)
    return used


def start_defragmenting(client: Client) -> None:
    """Turns on active defragmentation for small data sets too, at an effort that ends it in seconds."""
    client.call("CONFIG", "SET", "active-defrag-ignore-bytes", "1mb", "active-defrag-cycle-min", 25)
    with suppress(ServerError):  # A peer that was built without its own jemalloc refuses.
        client.call("CONFIG", "SET", "activedefrag", "yes")


def settle(targets: Sequence[Target], *, purge: bool = False) -> None:
    """Waits until expiry, lazy freeing and defragmentation no longer reduce any server's memory."""
    lowest: dict[Target, int] = {}
    began_s = fell_s = time.monotonic()
    while time.monotonic() < min(fell_s + _STEADY_S, began_s + _SETTLE_S_MAX):
        time.sleep(_POLL_S)
        for target in targets:
            if purge:
                target.client.call("MEMORY", "PURGE", timeout_s=TIMEOUT_S)
            fields = info(target.client, "memory")
            # Without a purge, jemalloc keeps the pages that it has emptied for ten more seconds.
            held = target.resident_bytes() if purge else int(fields["allocator_active"])
            size = held + int(fields["used_memory"])
            if target not in lowest or size < 0.995 * lowest[target]:
                lowest[target], fell_s = size, time.monotonic()
            # A peer may keep running for as long as fragmentation remains, even if it cannot reduce it.
            if target.server.program.is_starling and fields["active_defrag_running"] != "0":
                fell_s = time.monotonic()


def used_memory_error(client: Client, empty_bytes: int) -> float:
    """Returns by what share the growth of `used_memory` exceeds the live bytes.

    Counting takes many requests, so it is repeated if background work has changed the data meanwhile.
    """
    deadline_s = time.monotonic() + _SETTLE_S_MAX
    while True:
        before, live, after = _used_bytes(client), _live_bytes(client), _used_bytes(client)
        whole = max(live, _FLOOR_BYTES)
        if abs(after - before) < whole / 50 or time.monotonic() > deadline_s:
            return (after - empty_bytes - live) / whole


def _used_bytes(client: Client) -> int:
    return int(info(client, "memory")["used_memory"])


def _live_bytes(client: Client) -> int:
    """Adds up MEMORY USAGE, which walks each value and so does not depend on the allocator's counters.

    SCAN returns keys in the order of a hash, so among many keys the first ones are a fair sample.
    """
    sizes: list[int | None] = []
    cursor = None
    while cursor != b"0" and len(sizes) < _COUNTED_KEYS:
        cursor, keys = client.call("SCAN", cursor or 0, "COUNT", 200)
        sizes += client.call_all([("MEMORY", "USAGE", key, "SAMPLES", 0) for key in keys])
    count: int = client.call("DBSIZE")
    tables = sum(map(int, _TABLE_BYTES.findall(client.call("DEBUG", "HTSTATS", 0))))
    return sum(filter(None, sizes)) * count // max(len(sizes), 1) + tables
