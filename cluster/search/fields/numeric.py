"""The index of a NUMERIC field, which serves both ranges and SORTBY."""

from __future__ import annotations

from array import array
from collections.abc import Sequence
from math import inf, isfinite

from pyroaring import BitMap

from starling.cluster.search.fields.base import NUMBER_BYTES_MAX, FieldIndex
from starling.cluster.search.fields.json_values import scalars
from starling.cluster.search.fields.number_order import BLOCKS_PER_STEP, NumberOrder
from starling.cluster.search.integers import EXACT_LIMIT
from starling.cluster.search.query.tree import Range
from starling.cluster.search.schema import Field, NotIndexable
from starling.cluster.search.steps import Steps, interruptible
from starling.cluster.store.json.nodes import kind_of
from starling.protocol.doubles import parse_decimal

READ_NUMBER_BYTES_MAX = 400
"""An aggregation takes a longer string for no number."""
_ALL_INTEGERS = 2.0**52
"""From here on, a double has no fraction, so adding this rounds a smaller one to an integer."""
_OVER_HALF_AN_ULP = 2.0**-53 + 2.0**-105
"""Adding this share to a double gives the next one."""


class NumericIndex(FieldIndex):
    def __init__(self, _field: Field) -> None:
        self.present = BitMap()
        self.firsts = array("d")
        """The first number of each id that is `present`. A document is sorted by that."""
        self.irregular = BitMap()
        """The ids whose value an aggregation does not take for that number, such as a JSON array."""
        self.rounded = BitMap()
        """The ids whose first number is so large that its double may differ from the stored integer."""
        self._order = NumberOrder()

    def from_hash(self, value: bytes) -> float | list[float]:
        try:
            if len(value) <= NUMBER_BYTES_MAX:
                number = parse_decimal(value)
                if isfinite(number) or b"inf" in value.lower():
                    return number if len(value) <= READ_NUMBER_BYTES_MAX else [number]
        except ValueError:
            pass
        raise NotIndexable(f"Invalid numeric value: '{value[:100].decode(errors='replace')}'")

    def from_json(self, matches: list[bytes]) -> float | list[float]:
        if len(matches) == 1 and kind_of(matches[0]) == "number":
            return parse_decimal(matches[0])
        return [parse_decimal(text) for text in interruptible(scalars(matches, "number"))]

    def add(self, id_: int, prepared: float | list[float]) -> None:
        if isinstance(prepared, list):
            self.irregular.add(id_)
            if not prepared:
                return
        else:
            prepared = [prepared]
        firsts = self.firsts
        if id_ >= len(firsts):
            firsts.frombytes(bytes(firsts.itemsize * (id_ + 64 - len(firsts))))
        firsts[id_] = prepared[0]
        self.present.add(id_)
        if EXACT_LIMIT <= abs(prepared[0]) < inf:
            self.rounded.add(id_)
        for number in interruptible(prepared):
            self._order.add(number, id_)

    def first(self, id_: int) -> float | None:
        return self.firsts[id_] if id_ in self.present else None

    def summary(self, ids: BitMap) -> tuple[float, float, float, float, float]:
        """Returns the arguments of a Total, the minimum and the maximum, for ids that are not `rounded`."""
        return _summary(self.firsts, ids.to_array())

    def match(self, node: Range) -> Steps[BitMap]:
        return self._order.between(float(node.low), float(node.high))

    def leading(self, ids: BitMap, count: int, is_descending: bool) -> Steps[BitMap]:
        """Returns a subset of the ids that includes the first `count` in sorted order, and their ties."""
        direction, firsts, seen, work = -1 if is_descending else 1, self.firsts, BitMap(), 0
        for block in self._order.blocks(-inf, inf)[::direction]:
            work += 1
            if block.members.intersect(ids):
                work += BLOCKS_PER_STEP // 4
                for id_, number in zip(block.ids[::direction], block.numbers[::direction], strict=True):
                    if id_ in ids and firsts[id_] == number:
                        seen.add(id_)
                        if len(seen) == count:
                            return seen | ids & (yield from self._order.between(number, number))
            if work >= BLOCKS_PER_STEP:
                work = 0
                yield
        return ids

    def sweep(self, dead: BitMap) -> Steps[None]:
        self.present -= dead
        self.irregular -= dead
        self.rounded -= dead
        del self.firsts[self.present.max() + 1 if self.present else 0 :]
        yield from self._order.sweep(dead)

    def records(self) -> int:
        return self._order.records()

    def bitmap_bytes(self) -> int:
        return self._order.bitmap_bytes()

    def memory_bytes(self) -> int:
        return self._order.memory_bytes() + len(self.firsts) * self.firsts.itemsize


def _summary(numbers: Sequence[float], ids: Sequence[int]) -> tuple[float, float, float, float, float]:
    """It computes what Total.add() does, without a call for each number."""
    high, low, spacing, lowest, highest = 0.0, 0.0, 0.0, inf, -inf
    for at in range(len(ids)):
        number = numbers[ids[at]]
        before, size = high, abs(number)
        high, lowest, highest = before + number, min(lowest, number), max(highest, number)
        added = high - before
        low += (before - (high - added)) + (number - added)
        if size < _ALL_INTEGERS and size + _ALL_INTEGERS - _ALL_INTEGERS != size:
            spacing += size + size * _OVER_HALF_AN_ULP - size
    return high, low, spacing, lowest, highest
