"""Ranges of indexes and members for list and sorted set queries."""

from __future__ import annotations


def index_range(first: int, last: int, size: int) -> tuple[int, int]:
    """Converts an inclusive range of Redis indexes, possibly negative, to a slice (start, stop)."""
    first = max(0, first + size) if first < 0 else first
    last = last + size if last < 0 else min(last, size - 1)
    if first > last:
        return 0, 0
    return first, last + 1


class LexRange:
    """A lexicographic range of members. A bound of None is unbounded.

    `nowhere` marks a range that matches nothing because it starts at "+" or ends at "-".
    """

    __slots__ = ("high", "high_exclusive", "low", "low_exclusive", "nowhere")

    def __init__(
        self,
        low: bytes | None,
        high: bytes | None,
        low_exclusive: bool = False,
        high_exclusive: bool = False,
        nowhere: bool = False,
    ) -> None:
        self.low = low
        self.high = high
        self.low_exclusive = low_exclusive
        self.high_exclusive = high_exclusive
        self.nowhere = nowhere

    def starts_after(self, member: bytes) -> bool:
        return self.low is not None and (member <= self.low if self.low_exclusive else member < self.low)

    def ends_before(self, member: bytes) -> bool:
        return self.high is not None and (member >= self.high if self.high_exclusive else member > self.high)

    def is_empty(self) -> bool:
        """Returns whether no member can lie within the bounds."""
        if self.nowhere:
            return True
        if self.low is None or self.high is None:
            return False
        return self.low >= self.high if self.low_exclusive or self.high_exclusive else self.low > self.high
