"""The system calls of each connection and request, for non-blocking stream sockets.

The compiled build uses transmit.pyx.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from starling.cluster.node.os.readiness import PollSet, borrowed, change_events

READ_BYTES: Final = 1 << 16
SEND_BYTES: Final = 1 << 19
_EVENTS = 256


class Readiness:
    """Polls a set of descriptors, and keeps the result until the next poll."""

    def __init__(self, poll_set: PollSet) -> None:
        self._poll_set = poll_set
        self._found: list[tuple[int, int]] = []

    def watch(self, descriptor: int, before: int, events: int) -> None:
        """Sets a socket's events. With none it is unregistered, or epoll would keep reporting a hang-up."""
        change_events(self._poll_set, descriptor, before, events)

    def wait(self, timeout_ms: int) -> int:
        """Returns the number of ready descriptors. Signal handlers run meanwhile."""
        self._found = self._poll_set.poll(timeout_ms / 1000, _EVENTS)
        return len(self._found)

    def descriptor(self, index: int) -> int:
        return self._found[index][0]

    def events(self, index: int) -> int:
        return self._found[index][1]


def accept(listener: int) -> tuple[int, tuple[str, int] | None]:
    """Returns the non-blocking descriptor of a new connection, and its peer's IP address and port, if any.
    Raises OSError, including BlockingIOError.
    """
    with borrowed(listener) as sock:
        descriptor, name = sock._accept()  # type: ignore[attr-defined]
    os.set_blocking(descriptor, False)
    return descriptor, name[:2] if type(name) is tuple else None


def local_address(descriptor: int) -> tuple[str, int]:
    """Returns a socket's own address. That of a Unix socket is its path, with port 0. Raises OSError."""
    with borrowed(descriptor) as sock:
        name = sock.getsockname()
    return name[:2] if type(name) is tuple else (str(name), 0)


def receive(descriptor: int) -> bytes:
    """Reads up to READ_BYTES, or b"" at end of stream. Raises OSError, including BlockingIOError."""
    return os.read(descriptor, READ_BYTES)


def send(descriptor: int, data: bytes | bytearray, start: int) -> int:
    """Sends up to SEND_BYTES of data[start:] and returns the bytes accepted. Raises OSError, including
    BlockingIOError.
    """
    is_whole = not start and len(data) <= SEND_BYTES
    return os.write(descriptor, data if is_whole else memoryview(data)[start : start + SEND_BYTES])


def close_socket(descriptor: int) -> None:
    with suppress(OSError):  # The BSDs report an earlier reset, but close the socket.
        os.close(descriptor)
