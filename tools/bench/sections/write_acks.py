"""Benchmarks writes that are acknowledged only once a replica has them.

Starling uses `cluster-write-acks`. For comparison, each write to a peer is followed by WAIT.
"""

from __future__ import annotations

import asyncio
from contextlib import ExitStack
from typing import cast

import uvloop

from starling.protocol.resp.primitives import encode_command
from starling.tools.bench.harness.load import CLIENTS
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import (
    CLUSTER,
    LOAD_CORE,
    WAIT_TIMEOUT_S,
    Program,
    RunningServer,
    cpu_s,
    error_of,
    form_cluster,
    running,
)
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST

TITLE = "SET, acknowledged by a replica"
ID = "SET, answered when a replica has it"
ASYNC_TITLE = "SET, replicated asynchronously"
_ACKS = ("--cluster-write-acks", "1", "--cluster-write-acks-timeout-ms", "5000")
_SET = encode_command([b"SET", b"key", b"x" * 100])
_WAIT = encode_command([b"WAIT", b"1", b"1000"])


def run_write_acks(plan: Plan) -> Rows:
    """Measures the throughput of unpipelined SETs that wait for one replica's acknowledgement, and then of
    SETs that do not, on the same servers.
    """
    with ExitStack() as stack:
        servers = [_with_replica(program, stack) for program in plan.programs]
        yield from run_rounds(plan, servers, lambda server: read(server, plan.seconds, waits=True))
        for server in servers:
            if server.program.is_starling:
                server.client.call("CONFIG", "SET", "cluster-write-acks", 0)
        yield from run_rounds(plan, servers, lambda server: read(server, plan.seconds, waits=False))


def read(server: RunningServer, seconds: float, *, waits: bool) -> list[Reading]:
    """Measures the rate of SETs from 50 clients and from one. Raises AdminError if a write fails or none
    completes.
    """
    request, lines = (_SET + _WAIT, 2) if waits and not server.program.is_starling else (_SET, 1)
    title, row_id = (TITLE, ID) if waits else (ASYNC_TITLE, ASYNC_TITLE)
    found = []
    for suffix, clients in (("", CLIENTS), (", 1 client", 1)):
        before_s = cpu_s(server.client)
        count = write_for(server.port, request, lines, seconds, clients)
        if not count:
            raise AdminError(f"{server.name} acknowledged no writes")
        each_s = (cpu_s(server.client) - before_s) / count
        found.append(Reading(title + suffix, count / seconds, cpu_s=each_s, id=row_id + suffix))
    return found


class Writer(asyncio.Protocol):
    """A benchmark client that sends `request` again as soon as the previous reply, which is `lines` lines
    long, has arrived.
    """

    def __init__(self, request: bytes, lines: int) -> None:
        self._request = request
        self._lines = lines
        self._due = 0
        self._transport: asyncio.WriteTransport
        self.answered = 0
        self.error = ""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.WriteTransport", transport)
        self._send()

    def _send(self) -> None:
        self._due = self._lines
        self._transport.write(self._request)

    def close(self) -> None:
        self._transport.abort()

    def data_received(self, data: bytes) -> None:
        # WAIT replies 0 when no replica has the write.
        if b"-" in data or b":0" in data:
            self.error = data.decode(errors="replace").strip()
        self._due -= data.count(b"\r\n")
        if not self._due:
            self.answered += 1
            self._send()


def write_for(port: int, request: bytes, lines: int, seconds: float, clients: int = CLIENTS) -> int:
    """Sends `request` repeatedly from each client for `seconds`, and returns how many were answered.

    Each reply is `lines` lines long. Raises AdminError if a write is refused, and OSError if connecting
    fails.
    """

    async def run() -> list[Writer]:
        loop, writers = asyncio.get_running_loop(), []
        for _ in range(clients):
            _, writer = await loop.create_connection(lambda: Writer(request, lines), HOST, port)
            writers.append(writer)
        await asyncio.sleep(seconds)
        for writer in writers:
            writer.close()
        await asyncio.sleep(0.1)  # Let the transports finish closing.
        return writers

    writers = uvloop.run(run())
    for writer in writers:
        if writer.error:
            raise AdminError(f"a write was refused: {writer.error}")
    return sum(writer.answered for writer in writers)


def _with_replica(program: Program, stack: ExitStack) -> RunningServer:
    """Starts a primary that owns all slots and has one replica in sync."""
    options = (*CLUSTER, "--repl-diskless-sync-delay", "0", *(_ACKS if program.is_starling else ()))
    server = stack.enter_context(running(program, *options))
    replica = stack.enter_context(running(program, *options, core=LOAD_CORE))
    form_cluster(server, replicas=[replica])
    wait_until("a replica to have a write", lambda: _missing(server), WAIT_TIMEOUT_S)
    return server


def _missing(server: RunningServer) -> str:
    return error_of(server.client, "SET", "key", "value") or (
        "" if server.client.call("WAIT", 1, 100) else "no replica has it"
    )
