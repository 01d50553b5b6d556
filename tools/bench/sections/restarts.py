"""Measures restarts of nodes that hold data, under a writing client, beside Redis with three Sentinels."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from functools import partial
from itertools import cycle
from threading import Event, Thread

from starling.tools.bench.harness.deployments import Machine, deployment, when_ready
from starling.tools.bench.harness.peers import with_newest_redis
from starling.tools.bench.harness.results import COUNT, Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import Program, error_of, rewrite_aofs
from starling.tools.bench.sections.outages import TIMEOUT_MS
from starling.tools.lib.client.connection import Client, info
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.testing.node import Node

RESTARTS = {
    "replica stopped": (signal.SIGTERM, (1,)),
    "replica killed": (signal.SIGKILL, (1,)),
    "both replicas killed": (signal.SIGKILL, (1, 2)),
    "primary stopped": (signal.SIGTERM, (0,)),
    "primary killed": (signal.SIGKILL, (0,)),
    "all killed": (signal.SIGKILL, (1, 2, 0)),
}
"""The signal and the nodes that get it. The primary is node 0."""
_BATCH_KEYS = 500
_GIVE_UP_S = 300
_WRITE_EVERY_S, _RETRY_S = 0.002, 0.02


def run_restarts(plan: Plan) -> Rows:
    programs, version = with_newest_redis(plan.programs, (7, 2))  # WAITAOF needs 7.2.
    for row in run_rounds(plan, programs, partial(read, keys=plan.keys, restarts=list(RESTARTS))):
        yield replace(row, title=f"{row.title} (Redis {version})", id=row.title)


def read(program: Program, keys: int, restarts: Sequence[str]) -> list[Reading]:
    """Fills a new deployment, and measures the restarts one after the other."""
    options = ("--appendfsync", "everysec", "--save", "", "--auto-aof-rewrite-percentage", "0")
    handover = ("--shutdown-on-sigterm", "failover") if program.is_starling else ()
    with deployment(program, TIMEOUT_MS, *options, *handover, is_durable=True) as machines:
        _fill(machines[0].nodes[0].admin, keys)
        when_ready(machines, _GIVE_UP_S)
        rewrite_aofs(*(each.nodes[0].admin for each in machines))
        return [reading for name in restarts for reading in _restart(program, machines, name, keys)]


def _fill(primary: Client, keys: int) -> None:
    for start in range(0, keys, _BATCH_KEYS):
        numbers = range(start, min(start + _BATCH_KEYS, keys))
        pairs = (arg for number in numbers for arg in (b"key:%d" % number, b"%0100d" % number))
        # The write acks may time out under this load.
        wait_until("the keys to be written", partial(error_of, primary, "MSET", *pairs), _GIVE_UP_S)


def _restart(program: Program, machines: Sequence[Machine], name: str, keys: int) -> list[Reading]:
    nodes = [each.nodes[0] for each in when_ready(machines, _GIVE_UP_S)]
    number, indexes = RESTARTS[name]
    restarted = [nodes[index] for index in indexes]
    for node in nodes:
        node.admin.call("CONFIG", "RESETSTAT")
        node.admin.close()  # Sentinel disconnects clients in a failover.
    writer = _Writer(machines, waits=not program.is_starling)
    with writer.writing():
        for node in restarted:
            os.kill(node.pid, number)
        wait_until(
            "the nodes to exit", lambda: "one runs" * any(each.is_running for each in restarted), _GIVE_UP_S
        )
        began_s = time.monotonic()
        for node in restarted:
            node.start()
        wait_until("the nodes to load their files", partial(_loading, restarted), _GIVE_UP_S)
        load_s = time.monotonic() - began_s
        when_ready(machines, _GIVE_UP_S)
        synced_s = time.monotonic() - began_s
    if any(node.admin.call("DBSIZE") < keys for node in nodes):
        raise AdminError(f"{program.name} lacks keys after the restart: {name}")
    stats = [info(node.admin, "stats") for node in nodes]
    return [
        Reading(f"{name}: load", load_s, " s"),
        Reading(f"{name}: without writes", writer.longest_gap_s, " s"),
        Reading(f"{name}: until in sync", synced_s, " s"),
        Reading(f"{name}: full syncs", sum(int(each["sync_full"]) for each in stats), COUNT),
        Reading(f"{name}: partial syncs", sum(int(each["sync_partial_ok"]) for each in stats), COUNT),
        Reading(f"{name}: lost writes", writer.lost, COUNT),
    ]


def _loading(nodes: list[Node]) -> str:
    """Removes the nodes that have loaded their files, because a full sync makes them load again."""
    for node in list(nodes):
        with suppress(AdminError), closing(Client((HOST, node.port))) as client:
            if info(client, "persistence")["loading"] == "0":
                nodes.remove(node)
    return f"node {nodes[0]} is not up" if nodes else ""


class _Writer:
    """Increments a counter on the primary that a Sentinel names. If it `waits`, WAIT follows each write."""

    def __init__(self, machines: Sequence[Machine], *, waits: bool) -> None:
        self._machines = cycle(machines)
        self._requests = [("INCR", "writes"), *([("WAIT", "1", "1000")] if waits else [])]
        self._stopped, self._written = Event(), Event()
        self._written_s = self.longest_gap_s = 0.0
        self._counter = self.lost = 0

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Writes from before the block until after it."""
        thread = Thread(target=self._run, daemon=True)
        thread.start()
        try:
            self._await_write()
            yield
            self._await_write()
        finally:
            self._stopped.set()
            thread.join()

    def _await_write(self) -> None:
        self._written.clear()
        if not self._written.wait(_GIVE_UP_S):
            raise AdminError(f"no write was acknowledged within {_GIVE_UP_S} s")

    def _run(self) -> None:
        while not self._stopped.wait(_RETRY_S):
            with suppress(AdminError):
                if port := next(self._machines).primary_port():
                    with closing(Client((HOST, port))) as client:
                        self._write_to(client)

    def _write_to(self, client: Client) -> None:
        while not self._stopped.wait(_WRITE_EVERY_S):
            counter, *replicas = client.call_all(self._requests)
            if replicas == [0]:
                return
            now_s = time.monotonic()
            self.longest_gap_s = max(self.longest_gap_s, now_s - (self._written_s or now_s))
            self.lost += max(0, self._counter + 1 - counter)
            self._counter, self._written_s = counter, now_s
            self._written.set()
