"""A client's input that waits to be parsed. Parsed requests take several times their size."""

from __future__ import annotations

from collections import deque
from typing import Final

PARSED_BYTES_MAX: Final = (16 << 10) - 64
"""How much input is parsed ahead. With its header, such a block fills a size class of the allocator."""
_BLOCK_OVERHEAD_BYTES: Final = 80


class UnreadInput:
    """A queue of equal blocks, so that `size_bytes` is their memory whatever the sizes of the socket reads.
    It is 0 when the queue is empty.
    """

    def __init__(self) -> None:
        self._blocks: deque[bytes] = deque()
        self.size_bytes = 0

    def add(self, data: bytes) -> None:
        count, start = len(self._blocks), 0
        if count:
            start = PARSED_BYTES_MAX - len(self._blocks[-1])
            self._blocks[-1] += data[:start]
        for at in range(start, len(data), PARSED_BYTES_MAX):
            self._blocks.append(data[at : at + PARSED_BYTES_MAX])
        self.size_bytes += len(data) + (len(self._blocks) - count) * _BLOCK_OVERHEAD_BYTES

    def take(self) -> bytes:
        """Removes and returns the oldest block. The queue must not be empty."""
        block = self._blocks.popleft()
        self.size_bytes -= len(block) + _BLOCK_OVERHEAD_BYTES
        return block
