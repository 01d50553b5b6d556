"""A client's query buffer: the input that has been read but not executed."""

from __future__ import annotations

from collections import deque
from typing import Final

from starling.protocol.resp.reader import Limits, RequestReader

_BLOCK_BYTES: Final = (16 << 10) - 64
"""With its header, such a block fills a size class of the allocator."""
_BLOCK_OVERHEAD_BYTES: Final = 80
_BLOCKS_AT_ONCE: Final = 16


class RequestQueue:
    """Parsed requests take several times their size, so input that must wait stays in equal blocks.
    `unparsed_bytes` is their memory, whatever the sizes of the socket reads.
    """

    def __init__(self, limits: Limits) -> None:
        self.reader = RequestReader(limits)
        self.unparsed_bytes = 0
        self.is_drained = True
        """Whether next() has found no complete request since the last input."""
        self._blocks: deque[bytes] | None = None
        self._first: list[bytes] | None = None

    def add(self, data: bytes, runs_at_once: bool) -> None:
        """Raises QueryBufferExceeded."""
        is_next, self.is_drained = self.is_drained, False
        if is_next and (runs_at_once or len(data) <= _BLOCK_BYTES):
            self.reader.feed(data)
        else:
            self._add_blocks(data)

    def _add_blocks(self, data: bytes) -> None:
        blocks = self._blocks = self._blocks or deque()
        count, start = len(blocks), 0
        if count:
            start = _BLOCK_BYTES - len(blocks[-1])
            blocks[-1] += data[:start]
        for at in range(start, len(data), _BLOCK_BYTES):
            blocks.append(data[at : at + _BLOCK_BYTES])
        self.unparsed_bytes += len(data) + (len(blocks) - count) * _BLOCK_OVERHEAD_BYTES

    def next(self) -> list[bytes] | None:
        """Returns None if the queue is drained, or after a part of a large request. Raises ProtocolError."""
        if self._first is not None or self._blocks is not None:
            return self._next_queued()
        argv = self.reader.next()
        self.is_drained = argv is None
        return argv

    def _next_queued(self) -> list[bytes] | None:
        if self._first is not None:
            first, self._first = self._first, None
            return first
        for _ in range(_BLOCKS_AT_ONCE):
            argv = self.reader.next()
            if argv is not None:
                return argv
            if not self._blocks:
                self._blocks, self.is_drained = None, True
                break
            block = self._blocks.popleft()
            self.unparsed_bytes -= len(block) + _BLOCK_OVERHEAD_BYTES
            self.reader.feed(block)
        return None

    def put_back(self, argv: list[bytes] | None) -> None:
        """Takes back the result of next(), which cannot run yet."""
        self._first, self.is_drained = argv, False

    def is_empty(self) -> bool:
        return self._first is None and not self.unparsed_bytes and not self.reader.has_more()

    def size_bytes(self) -> int:
        size = self.unparsed_bytes + self.reader.pending_bytes()
        return size if self._first is None else size + sum(map(len, self._first))

    def clear(self) -> None:
        if self.size_bytes() or not self.is_drained:
            self.reader = RequestReader(self.reader.limits)
        self._blocks = self._first = self.reader.on_pipeline = None
        self.unparsed_bytes, self.is_drained = 0, True
