"""The replication backlog: the most recent bytes of the replication stream.

It serves both partial resyncs and connected replicas that lag. Every replica is sent its missing bytes from
here, so the stream is in memory only once, however many replicas there are.
"""

from __future__ import annotations

from collections import deque

from starling.protocol.resp.fast_reader import joined
from starling.protocol.resp.primitives import add_bytes, new_buffer

BLOCK_BYTES = (64 << 10) - 64
"""With its header, a block fills the allocator's largest size class. Any larger one takes an extra page."""
BLOCK_OVERHEAD_SHARE = 256
"""A block needs at most this fraction of its size in addition."""
_COPIED_BYTES_MIN = 1 << 20
"""So much of a value's end is always copied. A block must not keep a mere socket read alive."""


class Backlog:
    """Stores the most recent bytes of the replication stream in fixed-size blocks. Only the last one grows.

    `first_offset` is the offset of the oldest byte kept; the first byte of a stream has offset 1. Trimming
    never shrinks the backlog below `size_bytes` (`repl-backlog-size`).
    """

    def __init__(self, size_bytes: int, next_offset: int) -> None:
        self.size_bytes = size_bytes
        self.first_offset = self.next_offset = next_offset
        """`first_offset` is the replication offset of the oldest byte kept, and `next_offset` that of the
        next byte to be appended.
        """
        self._blocks: deque[bytes | memoryview] = deque()
        self._last = bytearray()
        self._blocks_offset, self._block_bytes = next_offset, BLOCK_BYTES

    def __len__(self) -> int:
        return self.next_offset - self.first_offset

    def append(self, data: bytes) -> None:
        self.next_offset += len(data)
        start, end = 0, self._block_bytes - len(self._last)
        while end <= len(data):
            # Blocks beyond `size_bytes` go once the replicas have them, so they can refer to a huge value.
            is_surplus = start > 0 and len(data) - end >= max(self.size_bytes, _COPIED_BYTES_MIN)
            part = memoryview(data)[start:end]
            self._blocks.append(part if is_surplus else b"".join((self._last, part)))
            self._last = bytearray()
            start, end = end, end + self._block_bytes
        if start:  # This reserves a whole block, which would otherwise be copied each time it grows.
            self._last = new_buffer(self._block_bytes * 2 // 3)
        add_bytes(self._last, data[start:] if start else data)

    def trim(self, needed_offset: int) -> None:
        """Drops data beyond `size_bytes`, except from `needed_offset` on, which a replica still needs."""
        surplus_end = min(self.next_offset - self.size_bytes, needed_offset)
        self.first_offset = max(self.first_offset, surplus_end)
        while self.first_offset - self._blocks_offset >= self._block_bytes:
            self._blocks.popleft()
            self._blocks_offset += self._block_bytes

    def covers(self, offset: int) -> bool:
        """Returns whether the backlog still holds all stream bytes from `offset` on. That includes the offset
        just past the last byte, where a fully caught-up replica resumes.
        """
        return self.first_offset <= offset <= self.next_offset

    def read_block(self, offset: int) -> bytes:
        """Returns the stream bytes from `offset` to the end of the storage block that contains it, or b"" at
        the end of the stream. `offset` must still be in the backlog.
        """
        start = len(self._last) - (self.next_offset - offset)
        if start >= 0:
            return joined(self._last, start, len(self._last), b"", 0)
        start = offset - self._blocks_offset
        return bytes(self._blocks[start // self._block_bytes][start % self._block_bytes :])

    def since(self, offset: int) -> bytes:
        """Returns all stream bytes from `offset` on. `offset` must still be in the backlog."""
        pieces = []
        while piece := self.read_block(offset):
            pieces.append(piece)
            offset += len(piece)
        return b"".join(pieces)
