"""Creates and configures sockets, and implements the UDP port of the cluster bus."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import socket
import stat
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from starling.cluster.node.os.datagrams import receive
from starling.cluster.node.os.descriptors import RESERVE
from starling.cluster.node.os.event_loop import EventLoop
from starling.cluster.node.os.resolver import Addresses, IpAddress, Resolver
from starling.cluster.node.os.system import set_keepalive, set_stall_timeout

_DATAGRAMS_PER_POLL = 256
_BATCHING_RATE = 300
"""Above this many UDP datagrams per second, the socket is read in batches instead of on each arrival. A
healthy node receives fewer. But anyone can flood the port, and waking up for each datagram would be most of
the cost.
"""

_DONTWAIT = int(socket.MSG_DONTWAIT)
_BATCH_INTERVAL_S = 0.1
_SOCKET_BUFFER_BYTES = 1 << 21


class OsDatagramPort:
    """A UDP socket that drops any datagram that the kernel refuses to send. asyncio's transport would queue
    such datagrams, which is pointless because gossip retransmits lost messages.
    """

    def __init__(
        self,
        loop: EventLoop,
        resolver: Resolver,
        sock: socket.socket,
        received: Callable[[bytes, str, int], None],
    ) -> None:
        self._loop = loop
        self._resolver = resolver
        self._sock = sock
        self._family = sock.family
        self._received = received
        self.port = int(sock.getsockname()[1])
        self._second = 0
        self._taken = self._taken_before = 0
        self._is_batching = False
        self._watch()

    def _watch(self) -> None:
        """The poller saves an iteration of the loop, and the loop finds the socket behind busy clients."""
        self._loop.add_reader(self._sock.fileno(), self._loop.timers.run_cycle, self._readable)
        self._loop.poller.share_reader(self._sock.fileno(), self._readable)

    def _unwatch(self) -> None:
        self._loop.poller.share_reader(self._sock.fileno(), None)
        self._loop.remove_reader(self._sock.fileno())

    def send(self, data: bytes, host: str, port: int) -> None:
        # cluster-announce-ip may be a name, which sendto() would look up on the event loop.
        found = self._resolver.known(host)
        if found is None:
            self._resolver.resolve(host, partial(self._send, data, port))
        else:
            self._send(data, port, found)

    def _send(self, data: bytes, port: int, found: Addresses) -> None:
        for address in found:
            if address.family == self._family:
                try:  # noqa: SIM105 - suppress() makes three interpreted calls
                    self._sock.sendto(data, _DONTWAIT, address.at(port))
                except (OSError, OverflowError):
                    pass
                return

    def close(self) -> None:
        if self._sock.fileno() >= 0:
            self._unwatch()
            self._sock.close()

    def _readable(self) -> None:
        if self._sock.fileno() >= 0:
            self._choose_pace()
            self.poll()

    def poll(self) -> None:
        """Reads the waiting datagrams without blocking, and passes each one to `received`."""
        if self._sock.fileno() >= 0:
            found = receive(self._sock, _DATAGRAMS_PER_POLL)
            self._taken += len(found)
            for data, host, port in found:
                try:
                    self._received(data, host, port)
                except Exception as error:
                    self._loop.call_exception_handler(
                        {"message": "a datagram failed", "where": "a datagram", "exception": error}
                    )

    def _choose_pace(self) -> None:
        """Switches between reading on arrival and polling on a timer, by the recent datagram rate."""
        second = int(self._loop.time())
        if second != self._second:
            self._taken_before = self._taken if second == self._second + 1 else 0
            self._second, self._taken = second, 0
        was_batching, self._is_batching = (
            self._is_batching,
            max(self._taken, self._taken_before) > _BATCHING_RATE,
        )
        if self._is_batching:
            self._loop.call_later(_BATCH_INTERVAL_S, self._loop.timers.run_cycle, self._readable)
            if not was_batching:
                self._unwatch()
        elif was_batching:
            self._watch()


async def connected_socket(
    resolver: Resolver, source: str, host: str, port: int
) -> tuple[socket.socket, Any]:
    """Connects to the first address of `host` that accepts, and returns the socket and that address. As in
    Redis, the socket is bound to `source` if possible.

    Raises OSError, or OverflowError for an invalid port.
    """
    sources: Addresses = ()
    if source:
        with contextlib.suppress(OSError):
            sources = await resolver.addresses(source)
    failure = (errno.EHOSTUNREACH, host)
    for address in await resolver.addresses(host):
        for own in (*(each for each in sources if each.family == address.family), None):
            try:
                return await _connected(own, address, port), (address.host, port)
            except OSError as error:
                failure = error.args
                if error.errno == errno.ECONNREFUSED:
                    break
    raise OSError(*failure)


async def _connected(source: IpAddress | None, address: IpAddress, port: int) -> socket.socket:
    sock = _new_socket(address.family, socket.SOCK_STREAM)
    try:
        if not RESERVE.admits("outgoing", sock.fileno()):
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
        if source:
            sock.bind(source.at(0))
        # The loop's sock_connect() may call getaddrinfo() again, in its thread pool.
        code = sock.connect_ex(address.at(port))
        if code in (errno.EINPROGRESS, errno.EINTR):
            await _writable(sock)
            code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code:
            raise OSError(code, os.strerror(code))
    except BaseException:
        sock.close()
        raise
    return sock


async def _writable(sock: socket.socket) -> None:
    loop, is_writable = asyncio.get_running_loop(), asyncio.Event()
    loop.add_writer(sock.fileno(), is_writable.set)
    try:
        await is_writable.wait()
    finally:
        loop.remove_writer(sock.fileno())


def set_stream_options(sock: socket.socket, keepalive_s: int, stall_ms: int = 0) -> None:
    """Sets TCP_NODELAY, the keepalive time (0 disables it) and the stall timeout (0 is the system's)."""
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if keepalive_s > 0:
            set_keepalive(sock, keepalive_s)
        else:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 0)
    if stall_ms:
        with contextlib.suppress(OSError):
            set_stall_timeout(sock, stall_ms)


def address_towards(host: str) -> str:
    """Returns the local address used for sending to `host`, or "" if there is no route."""
    try:
        with _new_socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as sock:
            # Connecting a UDP socket sends nothing. Any port except 0 works.
            sock.connect((host, 1))
            return str(sock.getsockname()[0])
    except OSError:
        return ""


def _new_socket(family: int, kind: int) -> socket.socket:
    sock = RESERVE.open(lambda: socket.socket(family, kind))
    sock.setblocking(False)  # noqa: FBT003
    return sock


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
    """Creates a listening TCP socket. Raises OSError."""
    sock = _bound(host, port, socket.SOCK_STREAM)
    try:
        sock.listen(backlog)
    except OSError:
        sock.close()
        raise
    return sock


def datagram_socket(host: str, port: int) -> socket.socket:
    """Creates a bound UDP socket with buffers large enough for a burst from many members. Raises OSError."""
    sock = _bound(host, port, socket.SOCK_DGRAM)
    for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        with contextlib.suppress(OSError):
            sock.setsockopt(socket.SOL_SOCKET, option, _SOCKET_BUFFER_BYTES)
    return sock


def unix_socket(path: str, mode: int, backlog: int) -> socket.socket:
    """Creates a listening Unix socket, replacing a socket file left by a dead process. Raises OSError."""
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
    except BaseException as error:
        sock.close()
        if isinstance(error, OSError) and error.errno is None:  # Python checks the path's length itself.
            raise OSError(errno.ENAMETOOLONG, os.strerror(errno.ENAMETOOLONG)) from error
        raise
    return sock
