"""The list type. Both ends are O(1), and access by index walks over blocks of elements."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any

from starling.cluster.store.table import register_packed_type
from starling.cluster.store.values.elements import Elements
from starling.cluster.store.values.packed import Packed

REMOVED_IN_PLACE_MAX = 64
"""To remove more elements than this, rebuilding the list is faster than deleting them one by one."""


class List(Packed):
    """A Redis list. A small one is a single serialized buffer, and a large one is a deque-like Elements
    object.
    """

    __slots__ = ()

    @classmethod
    def from_items(cls, elements: Iterable[bytes]) -> List:
        result = cls()
        result.push([*elements], False)
        return result

    def copy(self) -> List:
        """Returns an independent list with the same elements."""
        return List.from_items(self)

    @property
    def elements(self) -> Any:
        """A sequence of all elements. Callers must not modify it."""
        large = self.large()
        return self.packed_elements() if large is None else large.elements

    def __len__(self) -> int:
        large = self.large()
        return self.count() if large is None else len(large.elements)

    def __iter__(self) -> Iterator[bytes]:
        elements: Iterable[bytes] = self.elements
        return iter(elements)

    def push(self, elements: Sequence[bytes], left: bool) -> int:
        """Pushes elements one by one onto the left or right end. Returns the new length."""
        large = self.large()
        if large is None:
            if self.replace_elements(
                self.position_of(0) if left else self.end(), 0, elements[::-1] if left else elements
            ):
                return self.count()
            large = self.enlarge(Elements(self.packed_elements()))
        stored = large.elements
        if left:
            stored.extendleft(elements)
        else:
            stored.extend(elements)
        return len(stored)

    def pop(self, left: bool) -> bytes:
        """Removes and returns the leftmost or rightmost element. The list must not be empty."""
        large = self.large()
        if large is not None:
            stored = large.elements
            element: bytes = stored.popleft() if left else stored.pop()
            return element
        position = self.position_of(0 if left else self.count() - 1)
        popped = self.element_at(position)
        self.replace_elements(position, 1, ())
        return popped

    def replace(self, place: int, element: bytes) -> None:
        """Overwrites the element at the index `place`. A negative index counts from the end."""
        elements = self._editable()
        elements[place] = element
        self._store(elements)

    def slice(self, start: int, stop: int) -> list[bytes]:
        """Returns the elements in [start, stop). Both indexes must lie within the list."""
        elements = self.elements
        found: list[bytes]
        if type(elements) is list or start >= stop:
            found = [*elements[start:stop]] if start < stop else []
        else:
            found = elements.slice(start, stop)
        return found

    def keep(self, start: int, stop: int) -> None:
        """Trims the list to the elements in [start, stop). Both indexes must lie within the list."""
        large, size = self.large(), len(self)
        if large is None:
            if stop < size:
                self.replace_elements(self.position_of(stop), size - stop, ())
            if start:
                self.replace_elements(self.position_of(0), min(start, stop), ())
        elif start >= stop:
            large.elements.clear()
        else:
            for _ in range(size - stop):
                large.elements.pop()
            for _ in range(start):
                large.elements.popleft()

    def remove(self, element: bytes, count: int) -> int:
        """Removes the first `count` matches (the last if negative, all if 0). Returns the number removed."""
        elements = self._editable()
        size = len(elements)
        candidates = enumerate(reversed(elements) if count < 0 else elements)
        found = (index for index, candidate in candidates if candidate == element)
        indexes = {
            size - 1 - index if count < 0 else index for index in islice(found, min(abs(count) or size, size))
        }
        if len(indexes) > REMOVED_IN_PLACE_MAX:
            kept = Elements(each for index, each in enumerate(elements) if index not in indexes)
            self._store(kept)
        elif indexes:
            for index in sorted(indexes, reverse=True):
                del elements[index]
            self._store(elements)
        return len(indexes)

    def insert(self, pivot: bytes, element: bytes, *, before: bool) -> bool:
        """Inserts before or after the first element equal to `pivot`. Returns False if there is none."""
        elements = self._editable()
        try:
            index = elements.index(pivot)
        except ValueError:
            return False
        elements.insert(index if before else index + 1, element)
        self._store(elements)
        return True

    def _editable(self) -> Any:
        """Returns the elements as a mutable sequence. Pass it to _store() after changing it."""
        large = self.large()
        return [*self.packed_elements()] if large is None else large.elements

    def _store(self, elements: Any) -> None:
        large = self.large()
        if large is not None:
            large.elements = elements
        else:
            self.replace_elements(self.position_of(0), self.count(), ())
            self.push([*elements], False)

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports. In Redis 7.0 every list is a quicklist."""
        return "quicklist"


register_packed_type(List)
