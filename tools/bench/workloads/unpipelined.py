"""Independent clients that each send their next request as soon as the previous one is answered.

redis-benchmark can send neither a mix nor a write with its WAIT. These clients need fewer system calls than
it does, and their requests are encoded beforehand.
"""

from __future__ import annotations

import os
import select
import socket
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from itertools import chain, repeat, takewhile
from typing import NamedTuple

import hiredis

from starling.tools.bench.workloads.connections import Chunk, RejectedError
from starling.tools.lib.local.cluster import HOST

Operation = Sequence[Chunk]
"""Round trips that one client must make in order, such as those of a transaction."""

_TIMEOUT_MS = 60_000


class Played(NamedTuple):
    """The times of one call of play()."""

    seconds: float
    cpu_s: float
    """The CPU time of the clients."""
    waits_s: list[float]
    """The time of each round trip of the operations."""
    reads: int
    """The round trips of the reader."""


def play(
    port: int, clients: int, operations: Sequence[Operation], read: Chunk | None = None, reply_bytes: int = 1
) -> Played:
    """Lets the clients share the operations. Until they finish, one more client repeats `read`, if that is
    given. Raises RejectedError for an error reply, and OSError if the server is gone or hangs.

    A client wakes only once `reply_bytes` have arrived, so every round trip must return at least that many.
    """
    waits_s: list[float] = []
    read_waits_s: list[float] = []
    active: dict[int, Iterator[bool]] = {}
    left, poll = iter(operations), select.poll()
    work: list[tuple[Iterator[Chunk], list[float]]]
    work = [(chain.from_iterable(left), waits_s) for _ in range(clients)]
    if read:
        work.append((takewhile(lambda _: len(active) > 1, repeat(read)), read_waits_s))
    with ExitStack() as stack:
        for chunks, times_s in work:
            link = stack.enter_context(socket.create_connection((HOST, port), _TIMEOUT_MS / 1000))
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            link.sendall(b"DBSIZE\r\n")  # Accepting the client and opening a relay are not timed.
            link.recv(1 << 10)
            link.settimeout(None)
            link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, reply_bytes)
            poll.register(link, select.POLLIN)
            active[link.fileno()] = _client(link, chunks, times_s)
        ready = [(descriptor, 0) for descriptor in active]
        began_s, began_cpu_s = time.perf_counter(), time.thread_time()
        while ready:
            for descriptor, _ in ready:
                if not next(active[descriptor], False):
                    del active[descriptor]
                    poll.unregister(descriptor)
            if not active:
                seconds, cpu_s = time.perf_counter() - began_s, time.thread_time() - began_cpu_s
                return Played(seconds, cpu_s, waits_s, len(read_waits_s))
            ready = poll.poll(_TIMEOUT_MS)
    raise TimeoutError(f"no reply within {_TIMEOUT_MS} ms")


def _client(link: socket.socket, chunks: Iterator[Chunk], waits_s: list[float]) -> Iterator[bool]:
    """Yields whenever it waits for the socket to become readable."""
    reader, clock, descriptor = hiredis.Reader(), time.perf_counter, link.fileno()
    for request, replies in chunks:
        sent_s, due = clock(), replies
        link.sendall(request)
        while due:
            yield True
            if not (data := os.read(descriptor, 1 << 16)):
                raise ConnectionResetError("the server closed the connection")
            reader.feed(data)
            while due and (reply := reader.gets()) is not False:
                if type(reply) is hiredis.ReplyError:
                    raise RejectedError(str(reply))
                due -= 1
        waits_s.append(clock() - sent_s)
