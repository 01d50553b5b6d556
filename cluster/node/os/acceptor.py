"""Accepts connections from a listening socket directly, without asyncio's server machinery."""

from __future__ import annotations

import contextlib
import errno
import os
import select
import socket
from collections.abc import Callable
from typing import Any

from starling.cluster.node.os.descriptors import RESERVE
from starling.cluster.node.os.poller import Poller
from starling.cluster.node.world import PortKind

_PAUSE_S = 0.1
"""How long accepting pauses when the process has run out of descriptors."""
_Socket: Any = socket.SocketType
"""socket.socket wraps this C type and its _accept() in Python code, which costs more than the system call."""
_STREAM = int(socket.SOCK_STREAM)
_DISCARDED_BYTES = 1 << 16
_ALREADY_RESET = (errno.EINVAL, errno.ECONNRESET, errno.ENOTCONN)
"""The errors with which macOS refuses to inspect a socket that the peer has reset."""


def is_already_reset(error: Exception) -> bool:
    return isinstance(error, OSError) and error.errno in _ALREADY_RESET


class Acceptor:
    """Accepts connections on a listening socket, and passes each one with its peer address to the `accepted`
    callback. At most `at_once` are accepted per poll, so that existing clients are served in between.

    If file descriptors are running out, `reclaim` may close another connection and return True. Otherwise the
    new one is closed, with the error that `rejected` returns.
    """

    def __init__(
        self,
        poller: Poller,
        sock: socket.socket,
        accepted: Callable[[socket.socket, Any], None],
        *,
        at_once: int = 1,
        kind: PortKind = "bus",
        rejected: Callable[[], bytes] = bytes,
        reclaim: Callable[[], bool] = bool,
    ) -> None:
        self._poller = poller
        self._sock = sock
        self._accept, self._family = sock._accept, int(sock.family)  # type: ignore[attr-defined]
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
            accepted = None
            try:
                accepted = _Socket(self._family, _STREAM, 0, descriptor)
                accepted.setblocking(False)  # noqa: FBT003
                if address is None and self.port:
                    accepted.close()  # macOS gives no address for an IPv6 peer that has already reset.
                elif self._admits(descriptor):
                    self._accepted(accepted, address)
                else:
                    self._reject(accepted)
            except Exception as error:
                if accepted is None:
                    os.close(descriptor)
                else:
                    accepted.close()
                if not is_already_reset(error):
                    raise

    def _next(self) -> tuple[int, Any] | None:
        """Returns the descriptor and the peer address of a new connection, if there is one."""
        try:
            return RESERVE.open(self._accept)  # type: ignore[no-any-return]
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

    def _reject(self, sock: socket.socket) -> None:
        reply = self._rejected()
        with contextlib.closing(sock), contextlib.suppress(OSError):
            sock.send(reply)
            # Closing with unread input resets the connection, and the peer may then miss the reply.
            sock.recv(_DISCARDED_BYTES)
        RESERVE.refill()

    def _resume(self) -> None:
        if not self._is_closed:
            self._poller.add_reader(self._sock.fileno(), self._readable)
