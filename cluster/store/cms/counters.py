"""The counters of a count-min sketch: `depth` rows of `width` cells. An item has one cell in each row.

Source: Cormode and Muthukrishnan, "An improved data stream summary: the count-min sketch" (2005).
"""

from __future__ import annotations

from starling.cluster.store.bloom.murmur import murmur2
from starling.cluster.store.cms.cells import cell, increase, set_to_sum
from starling.cluster.store.values.signals import handle_signals

_CELL_MAX = 0xFFFFFFFF
_TOTAL_MAX = (1 << 63) - 1


class Counters:
    __slots__ = ("cells", "depth", "total", "width")

    def __init__(self, width: int, depth: int, total: int, cells: bytearray) -> None:
        self.width, self.depth, self.cells = width, depth, cells
        self.total = _TOTAL_MAX if total > _TOTAL_MAX else total
        """The sum of all increments. Like the cells, it stays at its maximum."""

    def count(self, item: bytes) -> int:
        least = _CELL_MAX
        for row in range(self.depth):
            least = min(least, cell(self.cells, self._index(item, row)))
        return least

    def add(self, item: bytes, amount: int) -> int:
        """Returns the item's new count, or -1 if that has reached the maximum."""
        least = _CELL_MAX
        for row in range(self.depth):
            least = min(least, increase(self.cells, self._index(item, row), amount))
        self.total += min(amount, _TOTAL_MAX - self.total)
        return -1 if least == _CELL_MAX else least

    def merge(self, weights: dict[Counters, int]) -> bool:
        """Takes the weighted sum of sketches of its shape. After an overflow, nothing has changed."""
        total, sources = 0, []
        for source, weight in weights.items():
            if not -_TOTAL_MAX - 1 <= weight <= _TOTAL_MAX:
                return False
            total += weight * source.total
            sources.append(source.cells)
        if not 0 <= total <= _TOTAL_MAX or not set_to_sum(self.cells, sources, [*weights.values()]):
            return False
        self.total = total
        return True

    def _index(self, item: bytes, row: int) -> int:
        if row & 63 == 63:
            handle_signals()
        return row * self.width + murmur2(item, row) % self.width
