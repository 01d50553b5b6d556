"""What a snapshot, loading it and a full copy to a replica cost: how long they take, for how long nobody is
served, and how much memory they need.
"""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from starling.tools.bench.load import TIMEOUT_S
from starling.tools.bench.memory import pss_bytes
from starling.tools.bench.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.servers import Program, RunningServer, cpu_s, info, link_is_down, running
from starling.tools.up.local import HOST
from starling.tools.up.processes import environment

VALUE_BYTES = 100
POLL_S = 0.02


@contextmanager
def pinged(port: int) -> Iterator[list[float]]:
    """The longest wait for the answer to a PING, in ms, to be read behind the block."""
    found: list[float] = []
    args = [sys.executable, "-P", "-m", "starling.tools.bench.ping", str(port)]
    with subprocess.Popen(
        args,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=environment(),
        start_new_session=True,  # it does not hear our Ctrl-C, but ends with its input
    ) as process:
        assert process.stdout is not None
        process.stdout.readline()  # its interpreter has started, which is not to be measured
        yield found
        found.append(float(process.communicate(timeout=TIMEOUT_S)[0]))


def watch(pids: list[int], is_over: Callable[[], bool]) -> tuple[float, float]:
    """Waits for an end: how many seconds it took, and the most megabytes that the processes held meanwhile.
    Raises TimeoutError."""
    began_s, most = time.monotonic(), 0
    while not is_over():
        if time.monotonic() - began_s > TIMEOUT_S:
            raise TimeoutError(f"not over after {TIMEOUT_S} s")
        most = max(most, sum(map(pss_bytes, pids)))
        time.sleep(POLL_S)
    return time.monotonic() - began_s, most / 1e6


def run_snapshots(plan: Plan) -> Rows:
    """One program at a time, so that the two nodes of a full sync have the machine to themselves."""

    def read(program: Program) -> list[Reading]:
        with running(program, core=None) as server, running(program, core=None) as replica:
            server.client.call("DEBUG", "POPULATE", plan.keys, "key", VALUE_BYTES, timeout_s=TIMEOUT_S)
            return [*background_save(server), load(server), *full_sync(server, replica)]

    yield from run_rounds(plan, plan.programs, read)


def background_save(server: RunningServer) -> list[Reading]:
    """BGSAVE of what is there."""
    client, before_s = server.client, cpu_s(server.client, with_children=True)
    with pinged(server.port) as waits_ms:
        client.call("BGSAVE", timeout_s=TIMEOUT_S)
        seconds, most_mb = watch(
            [server.pid], lambda: info(client, "persistence")["rdb_bgsave_in_progress"] == "0"
        )
    spent_s = cpu_s(client, with_children=True) - before_s
    return [
        Reading("BGSAVE", seconds, " s", spent_s),
        Reading("BGSAVE: longest pause", waits_ms[0], " ms"),
        Reading("BGSAVE: most memory", most_mb, " MB"),
    ]


def load(server: RunningServer) -> Reading:
    """The file that BGSAVE has made."""
    before_s, began_s = cpu_s(server.client), time.monotonic()
    server.client.call("DEBUG", "RELOAD", "NOSAVE", timeout_s=TIMEOUT_S)
    return Reading("load", time.monotonic() - began_s, " s", cpu_s(server.client) - before_s)


def full_sync(server: RunningServer, replica: RunningServer) -> list[Reading]:
    """To an empty node; CPU time and memory of both."""
    both = (server, replica)
    server.client.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    before_s = sum(cpu_s(each.client, with_children=True) for each in both)
    with pinged(server.port) as waits_ms:
        replica.client.call("REPLICAOF", HOST, server.port)
        seconds, most_mb = watch([each.pid for each in both], lambda: not link_is_down(replica.client))
    spent_s = sum(cpu_s(each.client, with_children=True) for each in both) - before_s
    return [
        Reading("full sync", seconds, " s", spent_s),
        Reading("full sync: longest pause of the primary", waits_ms[0], " ms"),
        Reading("full sync: most memory of both", most_mb, " MB"),
    ]
