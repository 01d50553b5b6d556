# cython: infer_types=True
"""A hash table from the names of a large object to their positions, which does not store the names.

A dict would take several times the memory of the members themselves.
"""

from __future__ import annotations

from array import array


class NameIndex:
    """An open-addressed table of 32-bit `cells`.

    The bits under `_mask` hold a position plus 1, and the others hold bits of the name's hash. A cell that
    was never used is 0, and one whose name was removed equals `_mask`. The table never grows: once it
    `is_full()`, its owner builds a new one.
    """

    __slots__ = ("_mask", "_used", "cells")

    def __init__(self, count: int) -> None:
        size = 8
        while size * 5 < count * 8:
            size *= 2
        self.cells = array("I", [0]) * size
        self._mask = size - 1
        self._used = 0

    def is_full(self) -> bool:
        return self._used * 4 > self._mask * 3

    def candidates(self, name: bytes) -> list[int]:
        """Returns the positions that may have this name. There is rarely a wrong one."""
        found, mask = [], self._mask
        code = hash(name) & 0xFFFF_FFFF
        at = code & mask
        while cell := self.cells[at]:
            if cell ^ code <= mask and cell != mask:
                found.append((cell & mask) - 1)
            at = (at + 1) & mask
        return found

    def add(self, name: bytes, position: int) -> None:
        code = hash(name) & 0xFFFF_FFFF
        at = code & self._mask
        while (cell := self.cells[at]) and cell != self._mask:
            at = (at + 1) & self._mask
        self._used += not cell
        self.cells[at] = code & ~self._mask | position + 1

    def remove(self, name: bytes, position: int) -> None:
        at = hash(name) & self._mask
        while self.cells[at] & self._mask != position + 1:
            at = (at + 1) & self._mask
        self.cells[at] = self._mask
