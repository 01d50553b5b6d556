"""The sorted set type. Members are ordered by score, and then by their bytes."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping
from math import inf, nextafter

from starling.cluster.store.table import register_packed_type
from starling.cluster.store.values.large import LargeCollection
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.ranges import LexRange, ScoreRange
from starling.cluster.store.values.ranking import Ranking
from starling.cluster.store.values.sampler import SMALL_MAX
from starling.cluster.store.values.sorting import sort_in_steps


class SortedSet(Packed):
    """A Redis sorted set.

    A small one is serialized as alternating members and scores. A large one is a dict of scores plus a
    Ranking, which keeps the order. Ranges are half-open pairs of ranks (start, stop), as slice() and
    remove_ranks() take them.
    """

    __slots__ = ()

    @classmethod
    def from_items(
        cls, items: Iterable[tuple[bytes, float]], limits: Limits = DEFAULT_LIMITS, *, packed: bool = False
    ) -> SortedSet:
        """Builds a sorted set from (member, score) pairs and chooses its OBJECT ENCODING from the content.

        `packed` means that the pairs were loaded from a listpack. As in Redis, only the limit on the number
        of members then applies, and the limit on their length is ignored.
        """
        result = cls()
        scores = dict(items)
        longest = limits.zset_max_listpack_value
        if len(scores) > limits.zset_max_listpack_entries or not (
            packed or all(len(member) <= longest for member in scores)
        ):
            result.mark_converted()
        result._fill(scores)
        return result

    def _fill(self, scores: dict[bytes, float]) -> None:
        if not self.is_converted():
            scores = {member: _without_negative_zero(score) for member, score in scores.items()}
        ordered = sort_in_steps([(score, member) for member, score in scores.items()])
        elements: list[bytes | float] = [part for score, member in ordered for part in (member, float(score))]
        if not self.replace_elements(self.end(), 0, elements):
            self.enlarge(scores, Ranking(ordered))

    def copy(self) -> SortedSet:
        """Returns an independent sorted set with the same content and encoding."""
        result = SortedSet()
        if self.is_converted():
            result.mark_converted()
        result._fill(dict(self.scores))
        return result

    @property
    def scores(self) -> Mapping[bytes, float]:
        """A mapping of all members to their scores. Callers must not modify it."""
        large = self.large()
        if large is None:
            return dict(self.scored(0, len(self)))
        scores: Mapping[bytes, float] = large.members()
        return scores

    def __len__(self) -> int:
        large = self.large()
        return self.count() // 2 if large is None else large.count

    def __contains__(self, member: bytes) -> bool:
        return self.score(member) is not None

    def __iter__(self) -> Iterator[tuple[bytes, float]]:
        """Yields (member, score) pairs in ascending order."""
        large = self.large()
        return iter(self.scored(0, len(self)) if large is None else large.order)

    def score(self, member: bytes) -> float | None:
        large = self.large()
        score: float | None
        if large is None:
            position = self.find(member, 2)
            score = None if position < 0 else self.score_at(self.next_position(position))
        else:
            scores = large.part_of(member)
            score = scores.get(member)
        return score

    def set(self, member: bytes, score: float, limits: Limits = DEFAULT_LIMITS) -> float | None:
        """Sets a member's score, which must not be NaN. Returns the old score, or None for a new member."""
        large = self.large()
        is_converted = self.is_converted() if large is None else large.is_converted
        if not is_converted:
            if (
                len(self) >= limits.zset_max_listpack_entries or len(member) > limits.zset_max_listpack_value
            ) and member not in self:
                self.mark_converted()
            else:
                score = _without_negative_zero(score)
        return self._set_packed(member, score) if large is None else self._set_large(large, member, score)

    def _set_packed(self, member: bytes, score: float) -> float | None:
        position = self.find(member, 2)
        old: float | None = None
        if position >= 0:
            old = self.score_at(self.next_position(position))
            if old == score:
                return old
            self.replace_elements(position, 2, ())
        rank = self.packed_rank(score, member, False)
        if not self.replace_elements(self.position_of(2 * rank), 0, (member, score)):
            self._set_large(self._unpack(), member, score)
        return old

    def _set_large(self, large: LargeCollection, member: bytes, score: float) -> float | None:
        scores, order = large.part_of(member), large.order
        old: float | None = scores.get(member)
        if old != score:
            order.add(score, member if old is None else order.remove(old, member))
            large.set(member, score)
        return old

    def remove(self, member: bytes) -> bool:
        """Removes a member. Returns whether it existed."""
        large = self.large()
        if large is None:
            return self.remove_group(member, 2)
        score = self.score(member)
        if score is not None:
            large.order.remove(score, member)
        return large.remove(member)

    def rank(self, member: bytes) -> int | None:
        """Returns a member's zero-based rank, or None if it is missing."""
        score = self.score(member)
        return None if score is None else self._rank(score, member)

    def at(self, rank: int) -> tuple[bytes, float]:
        """Returns the (member, score) pair at a rank."""
        (found,) = self.slice(rank, rank + 1)
        return found

    def slice(self, start: int, stop: int, reverse: bool = False) -> list[tuple[bytes, float]]:
        """Returns the (member, score) pairs with ranks in [start, stop), in descending order if `reverse`."""
        large = self.large()
        if large is not None:
            members: list[tuple[bytes, float]] = large.order.slice(start, stop, reverse)
            return members
        found = self.scored(start, stop)
        if reverse:
            found.reverse()
        return found

    def names(self, start: int, stop: int, reverse: bool = False) -> list[bytes]:
        """Returns the members with ranks in [start, stop), without scores, in descending order if
        `reverse`.
        """
        large = self.large()
        if large is None:
            return [member for member, _ in self.slice(start, stop, reverse)]
        members: list[bytes] = large.order.names(start, stop, reverse)
        return members

    def score_bounds(self, scores: ScoreRange) -> tuple[int, int]:
        """Returns the ranks (start, stop) of the members within a score range."""
        start = self._above(scores.low) if scores.low_exclusive else self._from(scores.low)
        stop = self._from(scores.high) if scores.high_exclusive else self._above(scores.high)
        return start, max(start, stop)

    def lex_bounds(self, members: LexRange, reverse: bool = False) -> tuple[int, int]:
        """Returns the ranks (start, stop) of the members within a lexicographic range.

        The result is well defined only if all scores are equal. With mixed scores, this imitates Redis:

        - Nothing matches if the first member is above the range or the last member is below it.
        - In a small set, Redis walks from the first member (the last if `reverse`). The result starts at the
          first member that is not before the range, and stops at the next one that is past the range.
        - In a large set, Redis's result depends on its random skiplist levels and cannot be reproduced.
        """
        if members.is_empty() or not len(self):
            return 0, 0
        (first, first_score), (last, last_score) = self.at(0), self.at(len(self) - 1)
        if members.starts_after(last) or members.ends_before(first):
            return 0, 0
        if first_score != last_score:
            return self._lex_bounds_by_members(members, reverse)
        start, stop = 0, len(self)
        if members.low is not None:
            start = self._rank(first_score, members.low, members.low_exclusive)
        if members.high is not None:
            stop = self._rank(last_score, members.high, not members.high_exclusive)
        return start, max(start, stop)

    def _lex_bounds_by_members(self, members: LexRange, reverse: bool) -> tuple[int, int]:
        ranks = range(len(self))
        if self.large() is not None:
            start = bisect_left(ranks, True, key=lambda rank: not members.starts_after(self.at(rank)[0]))
            stop = bisect_left(ranks, True, start, key=lambda rank: members.ends_before(self.at(rank)[0]))
            return start, stop
        names = self.names(0, len(self), reverse)
        early, late = members.starts_after, members.ends_before
        if reverse:
            early, late = late, early
        start = next((rank for rank in ranks if not early(names[rank])), len(self))
        stop = next((rank for rank in ranks[start:] if late(names[rank])), len(self))
        return (len(self) - stop, len(self) - start) if reverse else (start, stop)

    def remove_ranks(self, start: int, stop: int) -> list[tuple[bytes, float]]:
        """Removes the members with ranks in [start, stop) and returns them with their scores."""
        removed = self.slice(start, stop)
        large = self.large()
        if large is None:
            if removed:
                self.replace_elements(self.position_of(2 * start), 2 * len(removed), ())
            return removed
        large.order.remove_ranks(start, stop)
        for member, _ in removed:
            large.remove(member)
        return removed

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """Performs one ZSCAN step. Returns the next cursor and members. A small set takes a single step."""
        if not self.is_converted() or len(self) <= SMALL_MAX:
            return 0, [member for member, _ in self]
        return self._unpack().scan(cursor, count)

    def _unpack(self) -> LargeCollection:
        return self.large() or self.enlarge(self.scores, Ranking((score, member) for member, score in self))

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports."""
        return "skiplist" if self.is_converted() else "listpack"

    def _rank(self, score: float, member: bytes = b"", inclusive: bool = False) -> int:
        """Returns how many members sort before (score, member). With `inclusive`, an exact match counts
        too.
        """
        large = self.large()
        if large is None:
            return self.packed_rank(score, member, inclusive)
        rank: int = large.order.rank(score, member, inclusive)
        return rank

    def _from(self, score: float) -> int:
        """Returns the first rank whose score is at least `score`."""
        return self._rank(score)

    def _above(self, score: float) -> int:
        """Returns the first rank whose score is greater than `score`."""
        if score == inf:
            return len(self)
        return self._from(nextafter(score, inf))


def _without_negative_zero(score: float) -> float:
    """Turns -0 into 0, as Redis does because its listpacks store that score as an integer."""
    return score + 0.0


register_packed_type(SortedSet)
