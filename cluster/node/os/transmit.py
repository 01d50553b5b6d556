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
    """Polls a set of descriptors."""

    def __init__(self, poll_set: PollSet) -> None:
        self._poll_set = poll_set

    def wait(self, timeout_ms: int) -> list[tuple[int, int]]:
        """Returns the ready descriptors and their events. Signal handlers run meanwhile."""
        return self._poll_set.poll(timeout_ms / 1000, _EVENTS)


def receive(descriptor: int) -> bytes:
    """Reads up to READ_BYTES, or b"" at end of stream. Raises OSError, including BlockingIOError."""
    return os.read(descriptor, READ_BYTES)


def send(descriptor: int, data: bytes | bytearray, start: int) -> int:
    """Sends up to SEND_BYTES of data[start:] and returns the bytes accepted. Raises OSError, including
    BlockingIOError.
    """
    is_whole = not start and len(data) <= SEND_BYTES
    return os.write(descriptor, data if is_whole else memoryview(data)[start : start + SEND_BYTES])
