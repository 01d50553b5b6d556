"""Measures BGSAVE, loading an RDB file and a full sync: their duration, longest pause and peak memory."""

from __future__ import annotations

import time
from collections.abc import Callable
from random import Random

from starling.tools.bench.harness.load import TIMEOUT_S, fill
from starling.tools.bench.harness.probe import probed
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import Program, RunningServer, cpu_s, running
from starling.tools.bench.sections.memory import pss_bytes
from starling.tools.lib.client.connection import info
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.members.form import link_is_up

VALUE_BYTES = 100
ENTRY_BYTES = 1000
POLL_S = 0.02


def watch(pids: list[int], is_over: Callable[[], bool]) -> tuple[float, float]:
    """Waits until the `is_over` callback returns true. Returns the seconds taken, and the peak total memory
    of the processes `pids` in MB. Raises TimeoutError after TIMEOUT_S.
    """
    began_s = time.monotonic()
    peak = sum(map(pss_bytes, pids))  # A short operation may be over before the first poll.
    while not is_over():
        if time.monotonic() - began_s > TIMEOUT_S:
            raise TimeoutError(f"not finished after {TIMEOUT_S} s")
        peak = max(peak, sum(map(pss_bytes, pids)))
        time.sleep(POLL_S)
    return time.monotonic() - began_s, peak / 1e6


def run_snapshots(plan: Plan) -> Rows:
    """Benchmarks BGSAVE, RDB loading and a full sync. Starling and redis-server run one after the other, so
    that the two nodes of a full sync have the machine to themselves.
    """

    def read(program: Program) -> list[Reading]:
        with running(program, core=None) as server, running(program, core=None) as replica:
            server.client.call("DEBUG", "POPULATE", plan.keys, "key", VALUE_BYTES, timeout_s=TIMEOUT_S)
            return [*background_save(server), load(server), *full_sync(server, replica)]

    yield from run_rounds(plan, plan.programs, read)
    yield from run_rounds(plan, plan.programs, lambda program: large_key(program, plan.keys * VALUE_BYTES))


def large_key(program: Program, size_bytes: int) -> list[Reading]:
    """Measures the peak memory of BGSAVE and of a full sync for one stream of incompressible entries."""
    values = map(Random(0).randbytes, [ENTRY_BYTES] * (size_bytes // ENTRY_BYTES))
    with running(program, core=None) as server, running(program, core=None) as replica:
        fill(server.client, (("XADD", "key", "*", "field", value) for value in values))
        peaks = background_save(server)[-1], full_sync(server, replica)[-1]
    return [Reading(f"one large key, {each.title}", each.value, each.unit) for each in peaks]


def background_save(server: RunningServer) -> list[Reading]:
    """Runs BGSAVE, and returns its duration, the longest pause that a client saw, and the peak memory."""
    client, before_s = server.client, cpu_s(server.client, with_children=True)
    with probed(server.port) as waits_ms:
        client.call("BGSAVE", timeout_s=TIMEOUT_S)
        seconds, peak_mb = watch(
            [server.pid], lambda: info(client, "persistence")["rdb_bgsave_in_progress"] == "0"
        )
    spent_s = cpu_s(client, with_children=True) - before_s
    return [
        Reading("BGSAVE", seconds, " s", spent_s),
        Reading("BGSAVE: longest pause", waits_ms[-1], " ms"),
        Reading("BGSAVE: peak memory", peak_mb, " MB", id="BGSAVE: most memory"),
    ]


def load(server: RunningServer) -> Reading:
    """Measures loading the RDB file that background_save() wrote."""
    before_s, began_s = cpu_s(server.client), time.monotonic()
    server.client.call("DEBUG", "RELOAD", "NOSAVE", timeout_s=TIMEOUT_S)
    return Reading("RDB load", time.monotonic() - began_s, " s", cpu_s(server.client) - before_s, id="load")


def full_sync(server: RunningServer, replica: RunningServer) -> list[Reading]:
    """Measures a full sync to an empty replica. CPU time and memory are summed over both nodes."""
    server.client.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    before_s = cpu_s(server.client, replica.client, with_children=True)
    with probed(server.port) as waits_ms:
        replica.client.call("REPLICAOF", HOST, server.port)
        seconds, peak_mb = watch([server.pid, replica.pid], lambda: link_is_up(replica.client))
    spent_s = cpu_s(server.client, replica.client, with_children=True) - before_s
    return [
        Reading("full sync", seconds, " s", spent_s),
        Reading("full sync: longest pause of the primary", waits_ms[-1], " ms"),
        Reading("full sync: peak memory of both nodes", peak_mb, " MB", id="full sync: most memory of both"),
    ]
