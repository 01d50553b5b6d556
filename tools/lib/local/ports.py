"""Finds and checks local ports for nodes. Each node needs a client port and a bus port 10000 above it."""

from __future__ import annotations

import contextlib
import errno
import os
import random
import socket
from collections.abc import Callable
from threading import Lock

from starling.tools.lib.errors import AdminError

BUS_OFFSET = 10000
LAST = 65535 - BUS_OFFSET
FIRST = 11_000
BLOCK_SIZE = 600
BLOCK_COUNT = 16
_CONNECT_TIMEOUT_S = 1.0

_start: int | None = None
_next = 0
_lock = Lock()


def require_free(port: int) -> None:
    """Raises AdminError, naming the port, if the client port or its bus port is out of range or in use."""
    if not 0 < port <= LAST:
        raise AdminError(f"port {port} is out of range: its bus port would be {port + BUS_OFFSET}")
    require_unused(port, "client port")
    require_unused(port + BUS_OFFSET, f"bus port of {port}")


def require_unused(port: int, kind: str) -> None:
    """Raises AdminError, which calls the port `kind`, if it is out of range or in use."""
    if not 0 < port <= LAST + BUS_OFFSET:
        raise AdminError(f"port {port} ({kind}) is out of range")
    for transport in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with socket.socket(socket.AF_INET, transport) as probe:
            if transport == socket.SOCK_STREAM:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError as error:
                raise AdminError(f"port {port} ({kind}) cannot be used: {error.strerror}") from error
    if _is_listening(port):
        raise AdminError(f"port {port} ({kind}) cannot be used: {os.strerror(errno.EADDRINUSE)}")


def _is_listening(port: int) -> bool:
    """Whether a program accepts connections on a port that we were able to bind.

    On macOS, SO_REUSEADDR allows binding 127.0.0.1 beside a listener on the wildcard address, such as AirPlay
    on port 7000. Clients would reach that program whenever the node is down, or if they use IPv6.
    """
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=_CONNECT_TIMEOUT_S) as probe:
            # A socket that is given the same port as its source port connects to itself.
            return bool(probe.getsockname() != probe.getpeername())
    except OSError:
        return False


def first_free(
    port: int, count: int, report: Callable[[str], None], require: Callable[[int], None] = require_free
) -> int:
    """Returns the first of `count` consecutive ports that `require` accepts, and reports if it is not `port`.

    It searches upward in steps of 100, which keeps the ports easy to remember. Raises AdminError if there are
    none.
    """
    reason = ""
    for first in range(port, LAST + 2 - count, 100):
        try:
            for each in range(first, first + count):
                require(each)
        except AdminError as error:
            reason = reason or str(error)
        else:
            if reason:
                report(f"{reason}. Using ports {first} to {first + count - 1} instead")
            return first
    raise AdminError(f"there are no {count} consecutive free ports from {port} on: {reason}")


def free_port(count: int = 1) -> int:
    """Returns the first of `count` consecutive free ports whose bus ports are also free. Raises AdminError if
    there are none.

    The ports come from a range that is reserved for this process. It lies below the kernel's ephemeral range,
    so outgoing connections cannot take them before they are used. A port is returned again only after the
    whole range has been used.
    """
    with _lock:
        return _next_free(count)


def _next_free(count: int) -> int:
    global _start, _next
    if count > BLOCK_SIZE:
        raise AdminError(f"{count} nodes are too many: only {BLOCK_SIZE} ports are available")
    if _start is None:
        _start, _next = FIRST + _claim_block() * BLOCK_SIZE, random.randrange(BLOCK_SIZE)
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


def _forget_block() -> None:
    """Makes a forked child reserve a range of its own, or it would get the same ports as its parent."""
    global _start, _lock
    _start, _lock = None, Lock()


os.register_at_fork(after_in_child=_forget_block)


def _claim_block() -> int:
    """Reserves a range of BLOCK_SIZE ports until this process exits, and returns the range's index.

    Otherwise another process could start a server on the port of a node that is briefly down. That server
    would answer the node's clients, and acknowledge writes that the cluster never receives. The lock is a UDP
    port, because all processes that share the ports see it, whatever their user or temporary folder.
    """
    for block in range(BLOCK_COUNT):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as lock, contextlib.suppress(OSError):
            lock.bind(("127.0.0.1", FIRST - 1 - block))
            lock.detach()
            return block
    raise AdminError(f"all {BLOCK_COUNT} port blocks are locked by other processes")
