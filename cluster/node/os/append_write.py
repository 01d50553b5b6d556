"""The system call with which the event loop appends to a file."""

from __future__ import annotations

import os


def write_buffer(descriptor: int, data: bytearray) -> int:
    """Like os.write(), but the compiled one keeps the GIL. The other threads only work for the event loop."""
    return os.write(descriptor, data)
