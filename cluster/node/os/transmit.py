"""One read or one write of a stream socket that does not block."""

from __future__ import annotations

import os
from typing import Final

READ_BYTES: Final = 1 << 16


def receive(descriptor: int) -> bytes:
    """Up to READ_BYTES; none at the stream's end. Raises OSError: BlockingIOError where nothing has come."""
    return os.read(descriptor, READ_BYTES)


def send(descriptor: int, data: bytes | bytearray, start: int) -> int:
    """How many bytes from `start` on the system has taken. Raises OSError: BlockingIOError for none."""
    return os.write(descriptor, memoryview(data)[start:] if start else data)
