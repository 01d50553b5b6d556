"""A client's input that waits to be parsed. Parsed requests take several times their size."""

from __future__ import annotations

from collections import deque
from typing import Final

PARSED_BYTES_MAX: Final = 1 << 14
"""How much input is parsed ahead."""
_READ_OVERHEAD_BYTES: Final = 64


class UnreadInput:
    """A queue of socket reads. `size_bytes` is their memory, and is 0 when the queue is empty."""

    def __init__(self) -> None:
        self._reads: deque[bytes] = deque()
        self.size_bytes = self._start = 0

    def add(self, data: bytes) -> None:
        self._reads.append(data)
        self.size_bytes += len(data) + _READ_OVERHEAD_BYTES

    def take(self) -> bytes:
        """Removes and returns up to PARSED_BYTES_MAX bytes. The queue must not be empty."""
        data, start = self._reads[0], self._start
        if len(data) - start > PARSED_BYTES_MAX:
            self._start += PARSED_BYTES_MAX
            return data[start : self._start]
        self._reads.popleft()
        self.size_bytes -= len(data) + _READ_OVERHEAD_BYTES
        self._start = 0
        return data[start:] if start else data
