"""Sockets of the real World: how they are made, and those for datagrams."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import socket
import stat
from collections.abc import Callable
from pathlib import Path
from typing import Any

from starling.cluster.node.os.datagrams import receive
from starling.cluster.node.os.descriptors import RESERVE

_DATAGRAMS_A_TURN = 256
_CALM_DATAGRAMS = 300
"""So many a second are taken as they come, more than a node gets while all is well. What comes beyond that is
taken together, since it is the waking that costs, and anyone may send rubbish."""

_GATHERING_S = 0.1
_SOCKET_BUFFER_BYTES = 1 << 21


class OsDatagramPort:
    """Datagrams without asyncio's own transport: it would queue what the kernel refuses; gossip is sent again
    anyway.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        sock: socket.socket,
        received: Callable[[bytes, str, int], None],
    ) -> None:
        self._loop = loop
        self._sock = sock
        self._received = received
        self.port = int(sock.getsockname()[1])
        self._second = 0
        self._taken = self._taken_before = 0
        self._gathers = False
        loop.add_reader(sock.fileno(), self._readable)

    def send(self, data: bytes, host: str, port: int) -> None:
        with contextlib.suppress(OSError, OverflowError):
            self._sock.sendto(data, socket.MSG_DONTWAIT, (host, port))

    def close(self) -> None:
        if self._sock.fileno() >= 0:
            self._loop.remove_reader(self._sock.fileno())
            self._sock.close()

    def _readable(self) -> None:
        if self._sock.fileno() >= 0:
            self._choose_pace()
            self.poll()

    def poll(self) -> None:
        """Delivers the datagrams that are waiting."""
        if self._sock.fileno() >= 0:
            found = receive(self._sock, _DATAGRAMS_A_TURN)
            self._taken += len(found)
            for data, host, port in found:
                try:
                    self._received(data, host, port)
                except Exception as error:
                    self._loop.call_exception_handler(
                        {"message": "a datagram failed", "where": "a datagram", "exception": error}
                    )

    def _choose_pace(self) -> None:
        """The next look is when something has come, or after a while."""
        second = int(self._loop.time())
        if second != self._second:
            self._taken_before = self._taken if second == self._second + 1 else 0
            self._second, self._taken = second, 0
        gathered, self._gathers = self._gathers, max(self._taken, self._taken_before) > _CALM_DATAGRAMS
        if self._gathers:
            self._loop.call_later(_GATHERING_S, self._readable)
            if not gathered:
                self._loop.remove_reader(self._sock.fileno())
        elif gathered:
            self._loop.add_reader(self._sock.fileno(), self._readable)


def addresses(sock: socket.socket, peer_name: Any) -> tuple[tuple[str, int], tuple[str, int]]:
    """The peer's end of a connection and ours, as a Link has them: a unix socket has a path, for both, and no
    port."""
    own = sock.getsockname()
    if sock.family == socket.AF_UNIX:
        return (str(own), 0), (str(own), 0)
    return peer_name[:2], own[:2]


async def connected_socket(source: str, host: str, port: int) -> tuple[socket.socket, Any]:
    """A connection to the first of a host's addresses that takes it, and that address. As in Redis, it comes
    from the address `source` if that is possible.

    Raises OSError, OverflowError for what is no port, UnicodeError for what is no name.
    """
    found = await asyncio.get_running_loop().getaddrinfo(host, 0, type=socket.SOCK_STREAM)
    failure = (errno.EHOSTUNREACH, host)
    for family, *_, (address, _, *scope) in found:
        for own in (source, "") if source else ("",):
            try:
                return await _connected(family, own, (address, port, *scope)), (address, port)
            except OSError as error:
                failure = error.args
                if error.errno == errno.ECONNREFUSED:
                    break
    raise OSError(*failure)


async def _connected(family: int, source: str, address: tuple[Any, ...]) -> socket.socket:
    sock = _new_socket(family, socket.SOCK_STREAM)
    try:
        if not RESERVE.admits("outgoing"):
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
        if source:
            sock.bind((source, 0))
        await asyncio.get_running_loop().sock_connect(sock, address)
    except BaseException:
        sock.close()
        raise
    return sock


def set_stream_options(sock: socket.socket, keepalive_s: int, stall_ms: int = 0) -> None:
    """No delay, keepalive probes after `keepalive_s` (0: none), and how long what was sent may wait to be
    acknowledged (0: as the system has it)."""
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, stall_ms)
        if keepalive_s > 0:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, keepalive_s)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, max(1, keepalive_s // 3))
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3)


def address_towards(host: str) -> str:
    """The address from which the system sends to that one; "" where it has no way there."""
    try:
        with _new_socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as sock:
            # Of a datagram socket this sends nothing. Any port will do but 0.
            sock.connect((host, 1))
            return str(sock.getsockname()[0])
    except OSError:
        return ""


def _new_socket(family: int, kind: int) -> socket.socket:
    return RESERVE.open(lambda: socket.socket(family, kind | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC))


def _family_and_host(host: str) -> tuple[socket.AddressFamily, str]:
    if host == "*":
        return socket.AF_INET, "0.0.0.0"
    if host == "::*":
        return socket.AF_INET6, "::"
    return (socket.AF_INET6 if ":" in host else socket.AF_INET), host


def _bound(host: str, port: int, kind: socket.SocketKind) -> socket.socket:
    family, address = _family_and_host(host)
    sock = _new_socket(family, kind)
    try:
        if family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        if kind == socket.SOCK_STREAM:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((address, port))
    except BaseException:
        sock.close()
        raise
    return sock


def stream_socket(host: str, port: int, backlog: int) -> socket.socket:
    """A listening socket. Raises OSError."""
    sock = _bound(host, port, socket.SOCK_STREAM)
    try:
        sock.listen(backlog)
    except OSError:
        sock.close()
        raise
    return sock


def datagram_socket(host: str, port: int) -> socket.socket:
    """A bound datagram socket with room for a burst from many members. Raises OSError."""
    sock = _bound(host, port, socket.SOCK_DGRAM)
    for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        with contextlib.suppress(OSError):
            sock.setsockopt(socket.SOL_SOCKET, option, _SOCKET_BUFFER_BYTES)
    return sock


def unix_socket(path: str, mode: int, backlog: int) -> socket.socket:
    """A listening unix socket; a socket file left behind by a dead process is replaced. Raises OSError."""
    with contextlib.suppress(FileNotFoundError):
        if not stat.S_ISSOCK(Path(path).lstat().st_mode):
            raise OSError(errno.EADDRINUSE, "Address already in use")
        Path(path).unlink()
    sock = _new_socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        sock.bind(path)
        if mode:
            Path(path).chmod(mode)
        sock.listen(backlog)
    except BaseException:
        sock.close()
        raise
    return sock
