"""The content of an array: its slices in the order of their indexes, and its insert cursor."""

from __future__ import annotations

from collections.abc import Iterator

from starling.cluster.store.arrays.slices import (
    Walk,
    count_of,
    fits,
    halves,
    index_at,
    insert,
    integer_code,
    new_slice,
    position_of,
    remove,
    replace,
    slice_number,
    stored_size,
    text_at,
)

INDEX_MAX = (1 << 64) - 2
_INDEX_MAX = INDEX_MAX


class Elements:
    """`count` is the number of elements. `cursor` is the index for the next insertion, which is beyond
    INDEX_MAX if none is left. No slice is empty.
    """

    __slots__ = ("count", "cursor", "slices")

    def __init__(self) -> None:
        self.slices: list[bytearray] = []
        self.count = self.cursor = 0

    def length(self) -> int:
        """Returns the highest index plus 1."""
        if not self.count:
            return 0
        part = self.slices[len(self.slices) - 1]
        return index_at(part, count_of(part) - 1) + 1

    def walk(self, start: int, end: int) -> Walk:
        walk = Walk.__new__(Walk)
        walk.begin(self.slices, start, end)
        return walk

    def items(self) -> Iterator[tuple[int, bytes]]:
        walk = self.walk(0, _INDEX_MAX)
        while walk.advance():
            yield walk.index, walk.text()

    def get(self, index: int) -> bytes | None:
        part = self.slices[slice_number(self.slices, index)]
        position = position_of(part, index)
        if position < count_of(part) and index_at(part, position) == index:
            return text_at(part, position)
        return None

    def count_between(self, low: int, high: int) -> int:
        count = 0
        for number in range(slice_number(self.slices, low), slice_number(self.slices, high) + 1):
            part = self.slices[number]
            count += position_of(part, high + 1) - position_of(part, low)
        return count

    def put(self, index: int, text: bytes) -> bool:
        """Sets an element, and returns whether it is new."""
        code = integer_code(text)
        if not self.count:
            return self._add_slice(0, index, text, code)
        while True:
            number = slice_number(self.slices, index)
            part = self.slices[number]
            position, count = position_of(part, index), count_of(part)
            is_new = position == count or index_at(part, position) != index
            if fits(part, position, is_new, stored_size(text, code)):
                break
            # An array that grows at its end leaves full slices behind.
            if is_new and (count == 1 or (position == count and number == len(self.slices) - 1)):
                if count > 1:
                    self.slices[number] = part.copy()  # This frees its spare capacity.
                return self._add_slice(number + (position > 0), index, text, code)
            self.slices[number : number + 1] = halves(part)
        if is_new:
            insert(part, position, index)
            self.count += 1
        replace(part, position, text, code)
        return is_new

    def _add_slice(self, number: int, index: int, text: bytes, code: int) -> bool:
        part = new_slice(index)
        insert(part, 0, index)
        replace(part, 0, text, code)
        self.slices.insert(number, part)
        self.count += 1
        return True

    def delete(self, low: int, high: int) -> int:
        """Deletes the elements from index `low` to `high`, and returns their number."""
        if not self.count:
            return 0
        before, first = self.count, slice_number(self.slices, low)
        last = first if low == high else slice_number(self.slices, high)
        emptied_start = emptied_end = first
        for number in range(first, last + 1):
            part = self.slices[number]
            start, end = position_of(part, low), position_of(part, high + 1)
            self.count -= end - start
            if end - start == count_of(part):
                emptied_end = number + 1
            else:
                if start < end:
                    remove(part, start, end)
                emptied_start += number == first
        if emptied_start < emptied_end:
            del self.slices[emptied_start:emptied_end]
        return before - self.count

    def for_ring(self, size: int) -> Elements:
        """Returns the elements as a ring of this size needs them, which may be this object.

        A ring that shrinks, or grows after it has wrapped around, is renumbered from 0. It keeps the newest
        elements, back to the first gap.
        """
        length = self.length()
        if not (size < length or (size > length and 0 < self.cursor < length)):
            return self
        newest = (self.cursor - 1) % length if self.cursor else length - 1
        recent = self._run(newest, size)
        wrapped = self._run(length - 1, min(size, length) - recent) if recent > newest else 0
        ring = Elements()
        ring._extend(self, length - wrapped, wrapped)
        ring._extend(self, newest + 1 - recent, recent)
        return ring

    def _run(self, index: int, most: int) -> int:
        """Counts the consecutive elements that end at an index."""
        walk, found = self.walk(index, 0), 0
        while found < most and walk.advance() and walk.index == index - found:
            found += 1
        return found

    def _extend(self, other: Elements, start: int, count: int) -> None:
        if count:
            walk = other.walk(start, start + count - 1)
            while walk.advance():
                self.put(self.cursor, walk.text())
                self.cursor += 1
