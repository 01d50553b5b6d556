"""Which ports a node on this machine can have: the one for clients, and the bus port beside it."""

from __future__ import annotations

import contextlib
import fcntl
import os
import random
import socket
import tempfile
from pathlib import Path

from starling.tools.admin.client import AdminError

BUS_OFFSET = 10000
LAST = 65535 - BUS_OFFSET
FIRST = 11_000
BLOCK_SIZE = 600
BLOCK_COUNT = 16

_start: int | None = None
_next = 0


def require_free(port: int) -> None:
    """Raises AdminError naming the port when the client or the bus port is out of range or taken."""
    if not 0 < port <= LAST:
        raise AdminError(f"port {port} leaves no room for the bus port {port + BUS_OFFSET}")
    for number, kind in ((port, "client port"), (port + BUS_OFFSET, f"bus port of {port}")):
        for transport in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(socket.AF_INET, transport) as probe:
                if transport == socket.SOCK_STREAM:
                    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind(("127.0.0.1", number))
                except OSError as error:
                    raise AdminError(f"port {number} ({kind}) cannot be used: {error.strerror}") from error


def free_port(count: int = 1) -> int:
    """The first of `count` neighbouring ports that are free, as are their bus ports. Raises AdminError.

    All lie below the range from which the kernel gives ports to outgoing connections, so that they stay free
    until they are used. None is given twice before all of a share were.
    """
    global _start, _next
    if count > BLOCK_SIZE:
        raise AdminError(f"{count} nodes are too many: there are ports for {BLOCK_SIZE}")
    if _start is None:
        _start, _next = FIRST + _claimed() * BLOCK_SIZE, random.randrange(BLOCK_SIZE)
    for _ in range(BLOCK_SIZE):
        if _next + count > BLOCK_SIZE:
            _next = 0
        first = _start + _next
        try:
            for port in range(first, first + count):
                require_free(port)
        except AdminError:
            _next += 1
            continue
        _next += count
        return first
    raise AdminError("no free ports")


def _claimed() -> int:
    """A share that is this process's until it ends, with which the lock goes. Another's server at the port of
    a node that is down for a moment would answer its clients in its place, and be told what they take for
    kept."""
    for share in range(BLOCK_COUNT):
        path = Path(tempfile.gettempdir()) / f"starling-ports-{share}.lock"
        with contextlib.suppress(OSError):
            lock = os.open(path, os.O_CREAT | os.O_WRONLY, 0o600)
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError:
                os.close(lock)
                continue
            return share
    raise AdminError(f"{BLOCK_COUNT} processes have all the ports")
