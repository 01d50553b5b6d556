"""The system calls that each request needs, for stream sockets that do not block."""

from __future__ import annotations

import os
import select
from typing import Final

READ_BYTES: Final = 1 << 16
_EVENTS = 256


def ready_in(epoll: select.epoll) -> list[tuple[int, int]]:
    """Descriptors that are ready now, with their events."""
    return epoll.poll(0, _EVENTS)


def receive(descriptor: int) -> bytes:
    """Up to READ_BYTES; none at the stream's end. Raises OSError: BlockingIOError where nothing has come."""
    return os.read(descriptor, READ_BYTES)


def send(descriptor: int, data: bytes | bytearray, start: int) -> int:
    """How many bytes from `start` on the system has taken. Raises OSError: BlockingIOError for none."""
    return os.write(descriptor, memoryview(data)[start:] if start else data)
