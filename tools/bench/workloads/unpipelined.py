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
from itertools import chain

import hiredis

from starling.tools.bench.workloads.connections import Chunk, RejectedError
from starling.tools.lib.local.cluster import HOST

Operation = Sequence[Chunk]
"""Round trips that one client must make in order, such as those of a transaction."""

_TIMEOUT_MS = 60_000


def play(port: int, clients: int, operations: Sequence[Operation]) -> tuple[float, list[float]]:
    """Lets the clients share the operations. Returns the seconds that all took, and those of each round
    trip. Raises RejectedError for an error reply, and OSError if the server is gone or hangs.
    """
    waits_s: list[float] = []
    left, poll, active = iter(operations), select.poll(), {}
    with ExitStack() as stack:
        for _ in range(clients):
            link = stack.enter_context(socket.create_connection((HOST, port), _TIMEOUT_MS / 1000))
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            link.sendall(b"DBSIZE\r\n")  # Accepting the client and opening a relay are not timed.
            link.recv(1 << 10)
            link.settimeout(None)
            poll.register(link, select.POLLIN)
            active[link.fileno()] = _client(link, chain.from_iterable(left), waits_s)
        ready = [(descriptor, 0) for descriptor in active]
        began_s = time.perf_counter()
        while ready:
            for descriptor, _ in ready:
                if not next(active[descriptor], False):
                    del active[descriptor]
                    poll.unregister(descriptor)
            if not active:
                return time.perf_counter() - began_s, waits_s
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
