"""The servers that a workload runs on: starts them, loads their data, and reads their memory use."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import ExitStack, closing

import psutil

from starling.cluster.node.os import system
from starling.tools.bench.harness.servers import CLUSTER, Program, RunningServer, running, wait_until_ready
from starling.tools.bench.workloads.connections import (
    TIMEOUT_S,
    Chunk,
    Connection,
    exchange,
    first_error,
    pipelines,
)
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.lib.client.connection import info

CONNECTIONS = 20
_STARTED_AHEAD = 4
DEFAULT_NODE_TIMEOUT_MS = 15_000


class Target:
    """A running server with the benchmark's connections to it."""

    def __init__(self, server: RunningServer, stack: ExitStack) -> None:
        self.name = server.name
        self.server = server
        self.client = server.client
        self.connections = [stack.enter_context(closing(Connection(server.port))) for _ in range(CONNECTIONS)]
        self.timed_connections = self.connections
        """The connections that send the timed requests."""
        self.data: Dataset | None = None
        """The data set that the server is known to hold."""
        self._pid = int(info(self.client, "server")["process_id"])

    def send(self, chunks: Sequence[Chunk]) -> None:
        """Sends pipelines in order on one connection. Raises RejectedError."""
        deque(exchange(self.connections[:1], chunks), 0)

    def resident_bytes(self) -> int:
        """Returns the server's resident memory, without mapped files where the system tells them apart."""
        memory = psutil.Process(self._pid).memory_info()
        return int(memory.rss - getattr(memory, "shared", 0))

    def reset_peak(self) -> int | None:
        """Restarts the kernel's record of peak resident memory, and returns its new value. Returns None on
        systems other than Linux.
        """
        return self.peak_bytes() if system.reset_peak_of(self._pid) else None

    def peak_bytes(self) -> int:
        return system.peak_bytes_of(self._pid)


def load(targets: Sequence[Target], data: Dataset, chunks: Iterable[Chunk] | None = None) -> list[Target]:
    """Replaces the servers' data, unless they hold it already, and returns those that support it.

    `chunks` is the result of encoded(data), for callers that keep it.
    """
    loading = [target for target in targets if target.data != data]
    for target in loading:
        target.client.call("FLUSHALL", "SYNC", timeout_s=TIMEOUT_S)
        target.data = None
    for target in send_to_all(loading, chunks or encoded(data)):
        target.data = data
    return [target for target in targets if target.data == data]


def send_to_all(targets: Sequence[Target], chunks: Iterable[Chunk]) -> list[Target]:
    """Sends each pipeline to every server, and returns the servers that rejected none."""
    accepting, left = list(targets), iter(chunks)
    chunk = next(left, None) if targets else None
    while chunk is not None:
        for target in accepting:
            target.connections[0].send(chunk)
        sent, chunk = chunk, next(left, None)  # The next one is encoded while the servers work.
        accepting = [each for each in accepting if _accepts(each, sent)]
    return accepting


def _accepts(target: Target, sent: Chunk) -> bool:
    error = first_error(target.connections[0].receive(sent.requests))
    # Redis 8.8 refuses a few writes at maxmemory even though it has keys to evict.
    return not error or (error.startswith("OOM") and not target.server.program.is_starling)


def encoded(data: Dataset) -> Iterable[Chunk]:
    """Returns the pipelines that create a data set, lazily."""
    return pipelines((request,) for request in data.requests())


def fresh_targets(
    programs: Sequence[Program],
    count: int,
    *,
    standalone: bool = False,
    options: Callable[[Program], Sequence[str]] = lambda _: (),
) -> Generator[list[Target]]:
    """Yields a new server of each program `count` times, and stops them when the next are asked for. Each is
    a cluster of one node, unless `standalone`. `options` returns a program's further arguments.

    Servers are started ahead of their turn, because a new cluster node of Redis refuses requests for 2 s.
    """
    with ExitStack() as everything:
        waiting: deque[tuple[ExitStack, list[RunningServer]]] = deque()
        for left in range(count, 0, -1):
            while len(waiting) < min(left, _STARTED_AHEAD):
                stack = everything.enter_context(ExitStack())
                servers = [_start(each, stack, options(each), standalone=standalone) for each in programs]
                waiting.append((stack, servers))
            stack, servers = waiting.popleft()
            with stack:
                for server in () if standalone else servers:
                    wait_until_ready(server.client)
                    server.client.call("CONFIG", "SET", "cluster-node-timeout", DEFAULT_NODE_TIMEOUT_MS)
                yield [Target(server, stack) for server in servers]


def _start(program: Program, stack: ExitStack, options: Sequence[str], *, standalone: bool) -> RunningServer:
    if standalone:
        return stack.enter_context(running(program, *options))
    # After getting its slots, a node stays down for one node timeout, up to 5 s.
    server = stack.enter_context(running(program, *CLUSTER, "--cluster-node-timeout", "500", *options))
    server.client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    return server
