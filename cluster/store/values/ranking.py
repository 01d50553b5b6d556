"""The storage of a large sorted set: a member table that holds the scores, and the members in score order.

The compiled build keeps the order in a B+ tree (ranking.pyx).
"""

from __future__ import annotations

from math import nan
from typing import Final

from starling.cluster.store.values.member_table import MemberTable
from starling.cluster.store.values.score_order import ScoreOrder
from starling.cluster.store.values.scored_list import ScoredList
from starling.protocol.resp.builder import ReplyBuilder

_SCORE_BYTES: Final = 8
_FLOAT_BYTES: Final = 32
_ORDER_BYTES: Final = 18
"""A member's share of the order: a pointer and a double, in arrays with some spare capacity."""
_EMPTY_ORDER_BLOCKS, _EMPTY_ORDER_BYTES = 8, 432
"""The ScoreOrder with its lists and its first array."""


class Ranking(MemberTable):
    """Members with scores, which must not be NaN. Ranks must lie within the set.

    The inherited methods that add or remove members do not update the order and must not be used.
    """

    __slots__ = ("_order",)

    def __init__(self) -> None:
        super().__init__(_SCORE_BYTES)
        self._order = ScoreOrder()

    def find_score(self, member: bytes) -> float:
        """Returns a member's score, or NaN if it is missing."""
        index = self.find(member)
        score: float = nan if index < 0 else self.payloads[index]
        return score

    def set_score(self, member: bytes, score: float) -> float:
        """Sets a member's score. Returns the old one, or NaN for a new member."""
        index = self.add(member)
        old: float | None = self.payloads[index]
        if old != score:
            self._order.add(score, member if old is None else self._order.remove(old, member))
            self.payloads[index] = float(score)
        return nan if old is None else old

    def append_all(self, members: ScoredList) -> bool:
        """Adds members that are in order and sort after all others. Returns False at a duplicate."""
        for at in range(members.count):
            member, score, count = members.member_at(at), members.score_at(at), self.count
            if self.add(member) != count:
                return False
            self.payloads[count] = score
            self._order.add(score, member)
        return True

    def delete(self, member: bytes) -> bool:
        """Removes a member. Returns whether it existed."""
        index = self.find(member)
        if index >= 0:
            self._order.remove(self.payloads[index], member)
            self.remove_at(index)
        return index >= 0

    def delete_ranks(self, start: int, stop: int) -> None:
        """Removes the members with ranks in [start, stop)."""
        for member in self._order.names(start, stop):
            self.remove(member)
        self._order.remove_ranks(start, stop)

    def rank(self, score: float, member: bytes | None, inclusive: bool) -> int:
        """Counts the members that sort before (score, member), or equal it if `inclusive`. If `member` is
        None, only scores are compared.
        """
        if member is None:
            return self._order.score_rank(score, inclusive)
        return self._order.rank(score, member, inclusive)

    def score_at(self, rank: int) -> float:
        return self._order.slice(rank, rank + 1)[0][1]

    def collect(self, into: ScoredList, start: int, stop: int) -> None:
        """Appends the members with ranks in [start, stop) to a list."""
        for member, score in self._order.slice(start, stop):
            into.add(member, score)

    def collect_indexes(self, into: ScoredList, start: int, stop: int) -> None:
        """Appends the members whose indexes in the table are in [start, stop) to a list."""
        for index in range(start, stop):
            into.add(self.member_at(index), self.payloads[index])

    def write_range(
        self, out: ReplyBuilder, start: int, stop: int, reverse: bool, with_scores: bool, nested: bool
    ) -> None:
        """Implements SortedSet.write_range()."""
        if not with_scores:
            out.bulks(self._order.names(start, stop, reverse))
            return
        for member, score in self._order.slice(start, stop, reverse):
            if nested:
                out.array(2)
            out.bulk(member)
            out.score(score)

    def free_some(self, count: int) -> None:
        self._order.remove_ranks(max(0, self.count - count), self.count)
        super().free_some(count)

    def allocations(self) -> tuple[int, int, int]:
        blocks, small, large = super().allocations()
        blocks, small = blocks + _EMPTY_ORDER_BLOCKS, small + _EMPTY_ORDER_BYTES
        return blocks + self.count, small + self.count * _FLOAT_BYTES, large + self.count * _ORDER_BYTES
