"""Stores the vectors of a field in blocks, so that neither growth nor a sweep copies them all at once.

Rows are only appended, and a block that is dropped keeps its rows. So a query that has copied the list of
blocks finds each of its vectors, though twice if a sweep has moved it meanwhile.

The memory belongs to Python objects, because `used_memory` would miss what numpy allocates.
"""

from __future__ import annotations

from array import array

import numpy as np
from pyroaring import BitMap

from starling.cluster.search.steps import Steps
from starling.cluster.search.vectors.codes import GROUP, Encoder
from starling.cluster.search.vectors.space import Array, Space

_SWEPT = 0xFFFFFFFF
_MAX_ROWS = 1024
_MAX_BYTES = 2 << 20
_MAX_SWEPT_SHARE = 0.2
_SAMPLE_STRIDE = 16


class Block:
    __slots__ = ("center", "codes", "ids", "is_split", "rows")

    def __init__(self) -> None:
        self.ids = array("I")
        self.rows = bytearray()
        self.is_split = False
        """A full block of FLOAT32 has the low 16 bits of all numbers first, and then the high ones.

        A scan is limited by the speed of memory, and the high halves are enough to rule out most rows.
        """
        self.codes = bytearray()
        """Covers the complete groups of rows, if the field has an encoder."""
        self.center = b""

    def read(self, rows: slice | Array) -> bytes:
        """Returns some rows as they were appended."""
        if not self.is_split:
            return np.frombuffer(self.rows, np.uint8).reshape(len(self.ids), -1)[rows].tobytes()
        low, high = np.frombuffer(self.rows, np.uint16).reshape(2, len(self.ids), -1)
        return np.stack([low[rows], high[rows]], axis=2).tobytes()

    def close(self, *, splits: bool) -> None:
        """Copies the data, which frees the room for growth."""
        whole, self.rows, self.codes = self.rows, self.rows.copy(), self.codes.copy()
        if splits:
            np.frombuffer(self.rows, np.uint16).reshape(2, -1)[:] = np.frombuffer(whole, "2u2").T
            self.is_split = True


class Blocks:
    def __init__(self, space: Space, encoder: Encoder | None, *, may_split: bool) -> None:
        self._row_bytes = space.row_bytes
        self._encoder = encoder
        self._splits = may_split and space.element == "FLOAT32"
        self.capacity = min(max(_MAX_BYTES >> (space.row_bytes - 1).bit_length(), GROUP), _MAX_ROWS)
        """The rows of a full block, which the compiled scan needs to be a power of two."""
        self.all: list[Block] = []
        self._open: Block | None = None
        self.ids, self.several = BitMap(), BitMap()
        """The ids with a vector, and those with more than one."""
        self.homes: list[Block | None] = []
        self.rows = array("H")
        """By id, the block and row of its last vector."""
        self.row_count = 0
        """Includes the swept rows that still take memory."""

    def append(self, id_: int, row: bytes) -> None:
        block = self._open
        if block is None:
            block = self._open = Block()
            self.all.append(block)
        while len(self.homes) <= id_:
            self.homes.append(None)
            self.rows.append(0)
        self.homes[id_], self.rows[id_] = block, len(block.ids)
        block.rows += row
        block.ids.append(id_)
        self.ids.add(id_)
        self.row_count += 1
        if self._encoder is not None and len(block.ids) % GROUP == 0:
            block.center = block.center or self._next_center(self._encoder)
            block.codes += self._encoder.group(block.rows[-GROUP * self._row_bytes :], block.center)
        if len(block.ids) == self.capacity:
            block.close(splits=self._splits)
            self._open = None

    def sweep(self, dead: BitMap) -> Steps[None]:
        dead = dead & self.ids
        if not dead:
            return
        for block in self.all.copy():
            if swept := set(dead & BitMap(block.ids)):
                block.ids = array("I", [_SWEPT if id_ in swept else id_ for id_ in block.ids])
                for id_ in swept:
                    self.homes[id_] = None
                if block.ids.count(_SWEPT) >= _MAX_SWEPT_SHARE * len(block.ids):
                    yield from self._drop(block)
            yield
        self.ids -= dead
        self.several -= dead
        end = self.ids.max() + 1 if self.ids else 0
        del self.homes[end:], self.rows[end:]

    def memory_bytes(self) -> int:
        code_bytes = self._encoder.bits // 8 + 12 if self._encoder else 0
        return self.row_count * (self._row_bytes + code_bytes + 4) + 10 * len(self.homes)

    def _drop(self, block: Block) -> Steps[None]:
        if block is self._open:
            self._open = None
        for start in range(0, len(block.ids), GROUP):
            rows = block.read(slice(start, start + GROUP))
            for at, id_ in enumerate(block.ids[start : start + GROUP]):
                if id_ != _SWEPT:
                    self.append(id_, rows[at * self._row_bytes : (at + 1) * self._row_bytes])
            yield
        self.all.remove(block)
        self.row_count -= len(block.ids)

    def _next_center(self, encoder: Encoder) -> bytes:
        """Samples the previous block, because the first rows of the new one may all be about one subject."""
        if len(self.all) == 1:
            return encoder.center(bytes(self.all[0].rows), b"")
        previous = self.all[-2]
        return encoder.center(previous.read(slice(None, None, _SAMPLE_STRIDE)), previous.center)
