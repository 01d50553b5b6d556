"""The replication backlog: the most recent bytes of the replication stream.

It serves both partial resyncs and connected replicas that lag. Every replica is sent its missing bytes from
here, so the stream is in memory only once, however many replicas there are.
"""

from __future__ import annotations

from collections import deque

BLOCK_BYTES = 64 << 10


class Backlog:
    """Stores the most recent bytes of the replication stream in fixed-size blocks. Only the last block, a
    bytearray, is mutable.

    `first_offset` is the offset of the oldest byte kept; the first byte of a stream has offset 1. Trimming
    never shrinks the backlog below `size_bytes` (`repl-backlog-size`).
    """

    def __init__(self, size_bytes: int, next_offset: int) -> None:
        self.size_bytes = size_bytes
        self.first_offset = self.next_offset = next_offset
        """`first_offset` is the replication offset of the oldest byte kept, and `next_offset` that of the
        next byte to be appended.
        """
        self._blocks: deque[bytes | bytearray] = deque()
        self._blocks_offset = next_offset

    def __len__(self) -> int:
        return self.next_offset - self.first_offset

    def append(self, data: bytes | bytearray) -> None:
        used = (self.next_offset - self._blocks_offset) % BLOCK_BYTES
        self.next_offset += len(data)
        if used and used + len(data) < BLOCK_BYTES:
            self._blocks[-1] += data
            return
        rest = memoryview(data)
        while rest:
            if not self._blocks or type(self._blocks[-1]) is bytes:
                self._blocks.append(bytearray())
            last = self._blocks[-1]
            missing = BLOCK_BYTES - len(last)
            if len(rest) < missing:
                last += rest
                return
            self._blocks[-1] = b"".join((last, rest[:missing]))
            rest = rest[missing:]

    def trim(self, needed_offset: int) -> None:
        """Drops data beyond `size_bytes`, except from `needed_offset` on, which a replica still needs."""
        surplus_end = min(self.next_offset - self.size_bytes, needed_offset)
        self.first_offset = max(self.first_offset, surplus_end)
        while self.first_offset - self._blocks_offset >= BLOCK_BYTES:
            self._blocks.popleft()
            self._blocks_offset += BLOCK_BYTES

    def covers(self, offset: int) -> bool:
        """Returns whether the backlog still holds all stream bytes from `offset` on. That includes the offset
        just past the last byte, where a fully caught-up replica resumes.
        """
        return self.first_offset <= offset <= self.next_offset

    def read_block(self, offset: int) -> bytes:
        """Returns the stream bytes from `offset` to the end of the storage block that contains it, or b"" at
        the end of the stream. `offset` must still be in the backlog.
        """
        if offset == self.next_offset:
            return b""
        start = offset - self._blocks_offset
        return bytes(self._blocks[start // BLOCK_BYTES][start % BLOCK_BYTES :])

    def since(self, offset: int) -> bytes:
        """Returns all stream bytes from `offset` on. `offset` must still be in the backlog."""
        pieces = []
        while piece := self.read_block(offset):
            pieces.append(piece)
            offset += len(piece)
        return b"".join(pieces)
