"""Treats a bytearray as an array of unsigned 32-bit cells, for count-min sketches and top-k."""

from __future__ import annotations

from operator import mul
from struct import Struct

_CELL = Struct("<I")
_CELL_MAX = 0xFFFFFFFF


def cell(cells: bytearray, index: int) -> int:
    value: int = _CELL.unpack_from(cells, 4 * index)[0]
    return value


def set_cell(cells: bytearray, index: int, value: int) -> None:
    _CELL.pack_into(cells, 4 * index, value)


def increase(cells: bytearray, index: int, amount: int) -> int:
    """Adds less than 2 ** 63, and returns the new value. A cell stays at its maximum."""
    value = min(cell(cells, index) + amount, _CELL_MAX)
    set_cell(cells, index, value)
    return value


def find_pair(cells: bytearray, first: int, start: int) -> int:
    """Returns the number of the next pair of cells from pair `start` on that begins with `first`, or -1."""
    return next((pair for pair in range(start, len(cells) // 8) if cell(cells, 2 * pair) == first), -1)


def set_to_sum(target: bytearray, sources: list[bytearray], weights: list[int]) -> bool:
    """Stores the weighted sums of arrays of the target's size, unless one of them does not fit in a cell."""
    columns = zip(*(memoryview(each).cast("I") for each in sources), strict=True)
    result = bytearray(len(target))
    for index, column in enumerate(columns):
        value = sum(map(mul, column, weights))
        if not 0 <= value <= _CELL_MAX:
            return False
        set_cell(result, index, value)
    target[:] = result
    return True
