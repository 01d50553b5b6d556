"""Disjoint sets, for the keys that belong together."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence


class Groups[T]:
    """An item that was never joined with another takes no memory."""

    def __init__(self) -> None:
        self._members: dict[T, list[T]] = {}

    def __len__(self) -> int:
        return len(self._members)

    def __iter__(self) -> Iterator[T]:
        return iter(self._members)

    def __contains__(self, item: T) -> bool:
        return item in self._members

    def of(self, item: T) -> list[T]:
        return self._members.get(item) or [item]

    def join(self, items: Sequence[T]) -> None:
        """An item that is given twice becomes a group by itself."""
        if len(items) > 1:
            *smaller, largest = sorted({group[0]: group for group in map(self.of, items)}.values(), key=len)
            self._members[largest[0]] = largest
            for group in smaller:
                largest += group
                self._members.update(dict.fromkeys(group, largest))

    def around(self, items: Iterable[T]) -> set[T]:
        """Returns the members of the groups of these items."""
        found: set[T] = set()
        for item in items:
            if item not in found:
                found.update(self.of(item))
        return found
