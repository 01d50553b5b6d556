"""Accepts connections from a listening socket directly, without asyncio's server machinery."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import socket
from collections.abc import Callable
from typing import Any

from starling.cluster.node.os.descriptors import RESERVE
from starling.cluster.node.world import PortKind

_PAUSE_S = 0.1
"""How long accepting pauses when the process has run out of descriptors."""
_DISCARDED_BYTES = 1 << 16
_ALREADY_RESET = (errno.EINVAL, errno.ECONNRESET, errno.ENOTCONN)
"""The errors with which macOS refuses to inspect a socket that the peer has reset."""


def is_already_reset(error: Exception) -> bool:
    return isinstance(error, OSError) and error.errno in _ALREADY_RESET


class Acceptor:
    """Accepts connections on a listening socket, and passes each one with its peer address to the `accepted`
    callback. At most `at_once` are accepted per event loop iteration, so that existing clients are served in
    between.

    If file descriptors are running out, `reclaim` may close another connection and return True. Otherwise the
    new one is closed, with the error that `rejected` returns.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        sock: socket.socket,
        accepted: Callable[[socket.socket, Any], None],
        *,
        at_once: int = 1,
        kind: PortKind = "bus",
        rejected: Callable[[], bytes] = bytes,
        reclaim: Callable[[], bool] = bool,
    ) -> None:
        self._loop = loop
        self._sock = sock
        self._accepted = accepted
        self._at_once = at_once
        self._kind = kind
        self._rejected = rejected
        self._reclaim = reclaim
        self.port = 0 if sock.family == socket.AF_UNIX else int(sock.getsockname()[1])
        loop.add_reader(sock.fileno(), self._readable)

    def close(self) -> None:
        """Stops listening. Established connections stay open."""
        if self._sock.fileno() >= 0:
            self._loop.remove_reader(self._sock.fileno())
            self._sock.close()

    def _readable(self) -> None:
        for _ in range(self._at_once):
            if self._sock.fileno() < 0:
                return
            try:
                accepted, address = RESERVE.open(self._sock.accept)
            except (BlockingIOError, ConnectionAbortedError):
                return
            except OSError:
                self._loop.remove_reader(self._sock.fileno())
                self._loop.call_later(_PAUSE_S, self._resume)
                return
            try:
                accepted.setblocking(False)  # noqa: FBT003
                if address is None and self.port:
                    accepted.close()  # macOS gives no address for an IPv6 peer that has already reset.
                elif self._admits(accepted):
                    self._accepted(accepted, address)
                else:
                    self._reject(accepted)
            except Exception as error:
                accepted.close()
                if not is_already_reset(error):
                    raise

    def _admits(self, sock: socket.socket) -> bool:
        while not RESERVE.admits(self._kind, sock.fileno()):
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
        if self._sock.fileno() >= 0:
            self._loop.add_reader(self._sock.fileno(), self._readable)
