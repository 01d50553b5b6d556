"""Score ranges and lexicographic ranges for sorted set queries."""

from __future__ import annotations

from dataclasses import dataclass


class ScoreRange:
    """A range of scores. Each bound is inclusive unless its `*_exclusive` flag is set."""

    __slots__ = ("high", "high_exclusive", "low", "low_exclusive")

    def __init__(
        self, low: float, high: float, low_exclusive: bool = False, high_exclusive: bool = False
    ) -> None:
        self.low = low
        self.high = high
        self.low_exclusive = low_exclusive
        self.high_exclusive = high_exclusive


@dataclass(frozen=True, slots=True)
class LexRange:
    """A lexicographic range of members. A bound of None is unbounded.

    `nowhere` marks a range that matches nothing because it starts at "+" or ends at "-".
    """

    low: bytes | None
    high: bytes | None
    low_exclusive: bool = False
    high_exclusive: bool = False
    nowhere: bool = False

    def starts_after(self, member: bytes) -> bool:
        return self.low is not None and (member < self.low or (self.low_exclusive and member == self.low))

    def ends_before(self, member: bytes) -> bool:
        return self.high is not None and (member > self.high or (self.high_exclusive and member == self.high))

    def is_empty(self) -> bool:
        """Returns whether no member can lie within the bounds."""
        if self.nowhere:
            return True
        if self.low is None or self.high is None:
            return False
        return self.low > self.high or (self.low == self.high and (self.low_exclusive or self.high_exclusive))
