"""A queue of bytes in a temporary file, whose size follows what is still unread."""

from __future__ import annotations

import os
import tempfile
from collections import deque
from heapq import heappop, heappush

BLOCK_BYTES = 256 << 10


class Spool:
    """A file cannot portably lose its start, so blocks that have been read are used again. The lowest go
    first, which lets the file shrink after a backlog. `size` counts the unread bytes. It is not thread-safe.
    """

    def __init__(self) -> None:
        self.size = 0
        self._file = tempfile.TemporaryFile()  # noqa: SIM115
        self._blocks: deque[int] = deque()
        self._free: list[int] = []
        self._start = 0
        """The position of the first unread byte in its block."""

    def close(self) -> None:
        self._file.close()

    def append(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            index, at = divmod(self._start + self.size, BLOCK_BYTES)
            if index == len(self._blocks):
                self._blocks.append(heappop(self._free) if self._free else index)
            size = os.pwrite(
                self._file.fileno(), rest[: BLOCK_BYTES - at], self._blocks[-1] * BLOCK_BYTES + at
            )
            self.size, rest = self.size + size, rest[size:]

    def take(self, limit: int) -> bytes:
        """Removes and returns up to `limit` of the oldest bytes."""
        if not (size := min(limit, self.size, BLOCK_BYTES - self._start)):
            return b""
        data = os.pread(self._file.fileno(), size, self._blocks[0] * BLOCK_BYTES + self._start)
        self._start, self.size = self._start + len(data), self.size - len(data)
        if self._start == BLOCK_BYTES or not self.size:
            self._release_first()
        return data

    def _release_first(self) -> None:
        block, self._start = self._blocks.popleft(), 0
        if block < len(self._blocks) + len(self._free):
            heappush(self._free, block)
            return
        count = max(self._blocks, default=-1) + 1
        self._free = sorted(each for each in self._free if each < count)
        self._file.truncate(count * BLOCK_BYTES)
