"""Accepts connections from a listening socket directly, without asyncio's server machinery."""

from __future__ import annotations

import contextlib
import errno
import select
import socket
from collections.abc import Callable
from functools import partial
from typing import Any

from starling.cluster.node.os.descriptors import RESERVE
from starling.cluster.node.os.poller import Poller
from starling.cluster.node.os.transmit import accept, close_socket, receive, send
from starling.cluster.node.world import PortKind

_PAUSE_S = 0.1
"""How long accepting pauses when the process has run out of descriptors."""
_ALREADY_RESET = (errno.EINVAL, errno.ECONNRESET, errno.ENOTCONN)
"""The errors with which macOS refuses to inspect a socket that the peer has reset."""


def is_already_reset(error: Exception) -> bool:
    return isinstance(error, OSError) and error.errno in _ALREADY_RESET


class Acceptor:
    """Accepts connections on a listening socket, and passes each descriptor with its peer address to the
    `accepted` callback, which owns it unless it raises. At most `at_once` are accepted per poll, so that
    existing clients are served in between.

    If file descriptors are running out, `reclaim` may close another connection and return True. Otherwise the
    new one is closed, with the error that `rejected` returns.
    """

    def __init__(
        self,
        poller: Poller,
        sock: socket.socket,
        accepted: Callable[[int, Any], None],
        *,
        at_once: int = 1,
        kind: PortKind = "bus",
        rejected: Callable[[], bytes] = bytes,
        reclaim: Callable[[], bool] = bool,
    ) -> None:
        self._poller = poller
        self._sock = sock
        self._accept = partial(accept, sock.fileno())
        self._is_closed = False
        self._pending = select.poll()
        self._pending.register(sock, select.POLLIN)
        self._accepted = accepted
        self._at_once = at_once
        self._kind = kind
        self._rejected = rejected
        self._reclaim = reclaim
        self.port = 0 if sock.family == socket.AF_UNIX else int(sock.getsockname()[1])
        poller.add_reader(sock.fileno(), self._readable)

    def close(self) -> None:
        """Stops listening. Established connections stay open."""
        if not self._is_closed:
            self._poller.remove_reader(self._sock.fileno())
            self._sock.close()
            self._is_closed = True

    def _readable(self) -> None:
        for count in range(self._at_once):
            # An accept() that finds nothing costs several polls: Linux creates the socket before it looks.
            if self._is_closed or (count and not self._pending.poll(0)):
                return
            found = self._next()
            if found is None:
                return
            descriptor, address = found
            try:
                # macOS gives no address for an IPv6 peer that has already reset.
                if address is not None or not self.port:
                    if self._admits(descriptor):
                        self._accepted(descriptor, address)
                        continue
                    self._reject(descriptor)
            except Exception as error:
                if not is_already_reset(error):
                    close_socket(descriptor)
                    raise
            close_socket(descriptor)
            RESERVE.refill()

    def _next(self) -> tuple[int, Any] | None:
        """Returns the descriptor and the peer address of a new connection, if there is one."""
        try:
            return RESERVE.open(self._accept)
        except (BlockingIOError, ConnectionAbortedError):
            return None
        except OSError:
            self._poller.remove_reader(self._sock.fileno())
            self._poller.loop.call_later(_PAUSE_S, self._resume)
            return None

    def _admits(self, descriptor: int) -> bool:
        while not RESERVE.admits(self._kind, descriptor):
            if not self._reclaim():
                return False
            self._rejected()  # This counts and logs the connection that was closed instead.
        return True

    def _reject(self, descriptor: int) -> None:
        reply = self._rejected()
        with contextlib.suppress(OSError):
            send(descriptor, reply, 0)
            # Closing with unread input resets the connection, and the peer may then miss the reply.
            receive(descriptor)

    def _resume(self) -> None:
        if not self._is_closed:
            self._poller.add_reader(self._sock.fileno(), self._readable)
