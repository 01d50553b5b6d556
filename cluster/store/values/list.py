"""A list: quick at both ends, and at a place in the middle a walk over blocks of 64 and not over elements."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any

from starling.cluster.store.table import admit
from starling.cluster.store.values.elements import Elements
from starling.cluster.store.values.packed import Packed

FEW_GONE = 64
"""To take more out of a list one by one would take longer than to make it anew."""


class List(Packed):
    """A large one has Elements."""

    __slots__ = ()

    @classmethod
    def from_items(cls, elements: Iterable[bytes]) -> List:
        """A list made in one go, as from a file."""
        made = cls()
        made.push([*elements], False)
        return made

    def copy(self) -> List:
        """An independent list of the same content."""
        return List.from_items(self)

    @property
    def elements(self) -> Any:
        """All elements, in a sequence that is not to be changed."""
        large = self.large()
        return self.words() if large is None else large.elements

    def __len__(self) -> int:
        large = self.large()
        return self.count() if large is None else len(large.elements)

    def __iter__(self) -> Iterator[bytes]:
        elements: Iterable[bytes] = self.elements
        return iter(elements)

    def push(self, elements: Sequence[bytes], left: bool) -> int:
        """Puts elements to an end, one after the other; how many there are then."""
        large = self.large()
        if large is None:
            if self.splice(self.place(0) if left else self.end(), 0, elements[::-1] if left else elements):
                return self.count()
            large = self.enlarge(Elements(self.words()))
        held = large.elements
        if left:
            held.extendleft(elements)
        else:
            held.extend(elements)
        return len(held)

    def pop(self, left: bool) -> bytes:
        """Takes the element at an end; there is one."""
        large = self.large()
        if large is not None:
            held = large.elements
            element: bytes = held.popleft() if left else held.pop()
            return element
        place = self.place(0 if left else self.count() - 1)
        word = self.word(place)
        self.splice(place, 1, ())
        return word

    def replace(self, place: int, element: bytes) -> None:
        """Puts an element in the place of another; a place counts from the end when it is negative."""
        elements = self._taken_out()
        elements[place] = element
        self._keep(elements)

    def slice(self, start: int, stop: int) -> list[bytes]:
        """Elements from `start` up to but without `stop`, both within the list."""
        elements = self.elements
        found: list[bytes]
        if type(elements) is list or start >= stop:
            found = [*elements[start:stop]] if start < stop else []
        else:
            found = elements.slice(start, stop)
        return found

    def keep(self, start: int, stop: int) -> None:
        """Drops all but the elements from `start` up to but without `stop`, both within the list."""
        large, size = self.large(), len(self)
        if large is None:
            if stop < size:
                self.splice(self.place(stop), size - stop, ())
            if start:
                self.splice(self.place(0), min(start, stop), ())
        elif start >= stop:
            large.elements.clear()
        else:
            for _ in range(size - stop):
                large.elements.pop()
            for _ in range(start):
                large.elements.popleft()

    def remove(self, element: bytes, count: int) -> int:
        """Removes the first `count` equal elements (negative: the last ones; 0: all) and says how many."""
        elements = self._taken_out()
        size = len(elements)
        candidates = enumerate(reversed(elements) if count < 0 else elements)
        found = (place for place, candidate in candidates if candidate == element)
        places = {
            size - 1 - place if count < 0 else place for place in islice(found, min(abs(count) or size, size))
        }
        if len(places) > FEW_GONE:
            kept = Elements(each for place, each in enumerate(elements) if place not in places)
            self._keep(kept)
        elif places:
            for place in sorted(places, reverse=True):
                del elements[place]
            self._keep(elements)
        return len(places)

    def insert(self, pivot: bytes, element: bytes, *, before: bool) -> bool:
        """Inserts beside the first element equal to `pivot`; False when there is none."""
        elements = self._taken_out()
        try:
            place = elements.index(pivot)
        except ValueError:
            return False
        elements.insert(place if before else place + 1, element)
        self._keep(elements)
        return True

    def _taken_out(self) -> Any:
        """All elements, to be changed and put back by _keep()."""
        large = self.large()
        return [*self.words()] if large is None else large.elements

    def _keep(self, elements: Any) -> None:
        large = self.large()
        if large is not None:
            large.elements = elements
        else:
            self.splice(self.place(0), self.count(), ())
            self.push([*elements], False)

    def encoding(self) -> str:
        """As OBJECT ENCODING names it: Redis 7.0 knows one form of list."""
        return "quicklist"


admit(List)
