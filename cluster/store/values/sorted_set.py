"""A sorted set: members with scores, in the order of score and then member."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping
from math import inf, nextafter

from starling.cluster.store.table import admit
from starling.cluster.store.values.large import Large
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.ranges import LexRange, ScoreRange
from starling.cluster.store.values.ranking import Ranking
from starling.cluster.store.values.sampler import FEW
from starling.cluster.store.values.sorting import sort_in_steps


class SortedSet(Packed):
    """As words members and scores take turns, in order; a large one is a dict of its scores, and a Ranking.

    A range is always a pair of ranks (start, stop), stop excluded, as `slice` and `remove_ranks` take it.
    """

    __slots__ = ()

    @classmethod
    def from_items(
        cls, items: Iterable[tuple[bytes, float]], limits: Limits = DEFAULT_LIMITS, *, packed: bool = False
    ) -> SortedSet:
        """A sorted set made in one go, as from a file; its encoding follows from what it holds. Where it was
        `packed` before, only the number of its members can change that."""
        made = cls()
        scores = dict(items)
        longest = limits.zset_max_listpack_value
        if len(scores) > limits.zset_max_listpack_entries or not (
            packed or all(len(member) <= longest for member in scores)
        ):
            made.mark()
        made._fill(scores)
        return made

    def _fill(self, scores: dict[bytes, float]) -> None:
        if not self.is_marked():
            scores = {member: _unsigned(score) for member, score in scores.items()}
        ordered = sort_in_steps([(score, member) for member, score in scores.items()])
        words: list[bytes | float] = [part for score, member in ordered for part in (member, float(score))]
        if not self.splice(self.end(), 0, words):
            self.enlarge(scores, Ranking(ordered))

    def copy(self) -> SortedSet:
        """An independent sorted set of the same content and encoding."""
        made = SortedSet()
        if self.is_marked():
            made.mark()
        made._fill(dict(self.scores))
        return made

    @property
    def scores(self) -> Mapping[bytes, float]:
        """All members with their scores, not to be changed."""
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
        """Members with their scores, in order."""
        large = self.large()
        return iter(self.scored(0, len(self)) if large is None else large.order)

    def score(self, member: bytes) -> float | None:
        large = self.large()
        score: float | None
        if large is None:
            place = self.find(member, 2)
            score = None if place < 0 else self.number(self.after(place))
        else:
            scores = large.part_of(member)
            score = scores.get(member)
        return score

    def set(self, member: bytes, score: float, limits: Limits = DEFAULT_LIMITS) -> float | None:
        """Gives a member its score, which is never NaN; the one that it had, None for a new member."""
        large = self.large()
        is_marked = self.is_marked() if large is None else large.is_marked
        if not is_marked:
            if (
                len(self) >= limits.zset_max_listpack_entries or len(member) > limits.zset_max_listpack_value
            ) and member not in self:
                self.mark()
            else:
                score = _unsigned(score)
        return self._set_packed(member, score) if large is None else self._set_large(large, member, score)

    def _set_packed(self, member: bytes, score: float) -> float | None:
        place = self.find(member, 2)
        old: float | None = None
        if place >= 0:
            old = self.number(self.after(place))
            if old == score:
                return old
            self.splice(place, 2, ())
        rank = self.rank_of(score, member, False)
        if not self.splice(self.place(2 * rank), 0, (member, score)):
            self._set_large(self._unpack(), member, score)
        return old

    def _set_large(self, large: Large, member: bytes, score: float) -> float | None:
        scores, order = large.part_of(member), large.order
        old: float | None = scores.get(member)
        if old != score:
            order.add(score, member if old is None else order.remove(old, member))
            large.set(member, score)
        return old

    def remove(self, member: bytes) -> bool:
        """Whether it was there."""
        large = self.large()
        if large is None:
            return self.drop(member, 2)
        score = self.score(member)
        if score is not None:
            large.order.remove(score, member)
        return large.remove(member)

    def rank(self, member: bytes) -> int | None:
        """How many come before it; None for one that is not there."""
        score = self.score(member)
        return None if score is None else self._rank(score, member)

    def at(self, rank: int) -> tuple[bytes, float]:
        """The member of a rank, with its score."""
        (found,) = self.slice(rank, rank + 1)
        return found

    def slice(self, start: int, stop: int, reverse: bool = False) -> list[tuple[bytes, float]]:
        """The members of these ranks with their scores, last first when reversed."""
        large = self.large()
        if large is not None:
            members: list[tuple[bytes, float]] = large.order.slice(start, stop, reverse)
            return members
        found = self.scored(start, stop)
        if reverse:
            found.reverse()
        return found

    def names(self, start: int, stop: int, reverse: bool = False) -> list[bytes]:
        """As slice(), without the scores."""
        large = self.large()
        if large is None:
            return [member for member, _ in self.slice(start, stop, reverse)]
        members: list[bytes] = large.order.names(start, stop, reverse)
        return members

    def score_bounds(self, scores: ScoreRange) -> tuple[int, int]:
        """The ranks of a range of scores."""
        start = self._above(scores.low) if scores.low_exclusive else self._from(scores.low)
        stop = self._from(scores.high) if scores.high_exclusive else self._above(scores.high)
        return start, max(start, stop)

    def lex_bounds(self, members: LexRange, reverse: bool = False) -> tuple[int, int]:
        """The ranks of a range of members, who are taken to be in the order of their bytes, as they are where
        all scores are equal.

        Where they are not, Redis finds nothing if the first member is above the range or the last below it.
        Else it goes through a small set from the first, with `reverse` from the last, to the first in range,
        and on to the first beyond it; in a large one it finds what its skiplist's chance levels lead to.
        """
        if members.is_empty() or not len(self):
            return 0, 0
        (first, first_score), (last, last_score) = self.at(0), self.at(len(self) - 1)
        if members.begins_behind(last) or members.ends_before(first):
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
            start = bisect_left(ranks, True, key=lambda rank: not members.begins_behind(self.at(rank)[0]))
            stop = bisect_left(ranks, True, start, key=lambda rank: members.ends_before(self.at(rank)[0]))
            return start, stop
        names = self.names(0, len(self), reverse)
        early, late = members.begins_behind, members.ends_before
        if reverse:
            early, late = late, early
        start = next((rank for rank in ranks if not early(names[rank])), len(self))
        stop = next((rank for rank in ranks[start:] if late(names[rank])), len(self))
        return (len(self) - stop, len(self) - start) if reverse else (start, stop)

    def remove_ranks(self, start: int, stop: int) -> list[tuple[bytes, float]]:
        """Removes the members of these ranks, and says which they were."""
        removed = self.slice(start, stop)
        large = self.large()
        if large is None:
            if removed:
                self.splice(self.place(2 * start), 2 * len(removed), ())
            return removed
        large.order.remove_ranks(start, stop)
        for member, _ in removed:
            large.remove(member)
        return removed

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """The next piece of a scan: cursor to go on with, and members. A packed one comes whole."""
        if not self.is_marked() or len(self) <= FEW:
            return 0, [member for member, _ in self]
        return self._unpack().scan(cursor, count)

    def _unpack(self) -> Large:
        return self.large() or self.enlarge(self.scores, Ranking((score, member) for member, score in self))

    def encoding(self) -> str:
        """As OBJECT ENCODING names it."""
        return "skiplist" if self.is_marked() else "listpack"

    def _rank(self, score: float, member: bytes = b"", behind: bool = False) -> int:
        """How many come before such a member, whether it is there or not; with `behind` it counts as one."""
        large = self.large()
        if large is None:
            return self.rank_of(score, member, behind)
        rank: int = large.order.rank(score, member, behind)
        return rank

    def _from(self, score: float) -> int:
        """The first rank with this score or a higher one."""
        return self._rank(score)

    def _above(self, score: float) -> int:
        """The first rank with a higher score."""
        if score == inf:
            return len(self)
        return self._from(nextafter(score, inf))


def _unsigned(score: float) -> float:
    """-0 becomes 0, as in Redis, whose listpacks hold it as a whole number."""
    return score + 0.0


admit(SortedSet)
