"""The system calls on the request path, for non-blocking stream sockets.

The compiled build uses transmit.pyx.
"""

from __future__ import annotations

import os
from typing import Final

from starling.cluster.node.os.readiness import PollSet

READ_BYTES: Final = 1 << 16
SEND_BYTES: Final = 1 << 19
_EVENTS = 256


class Readiness:
    """Polls a set of descriptors, and keeps the result until the next poll."""

    def __init__(self, poll_set: PollSet) -> None:
        self._poll_set = poll_set
        self._found: list[tuple[int, int]] = []

    def wait(self, timeout_ms: int) -> int:
        """Returns the number of ready descriptors. Signal handlers run meanwhile."""
        self._found = self._poll_set.poll(timeout_ms / 1000, _EVENTS)
        return len(self._found)

    def descriptor(self, index: int) -> int:
        return self._found[index][0]

    def events(self, index: int) -> int:
        return self._found[index][1]


def receive(descriptor: int) -> bytes:
    """Reads up to READ_BYTES, or b"" at end of stream. Raises OSError, including BlockingIOError."""
    return os.read(descriptor, READ_BYTES)


def send(descriptor: int, data: bytes | bytearray, start: int) -> int:
    """Sends up to SEND_BYTES of data[start:] and returns the bytes accepted. Raises OSError, including
    BlockingIOError.
    """
    is_whole = not start and len(data) <= SEND_BYTES
    return os.write(descriptor, data if is_whole else memoryview(data)[start : start + SEND_BYTES])
