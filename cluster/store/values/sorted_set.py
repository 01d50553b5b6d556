"""The sorted set type. Members are ordered by score, and then by their bytes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import nan

from starling.cluster.store.key_entry import register_packed_type
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.packed_scores import (
    append_pairs,
    are_valid_pairs,
    can_pack,
    collect_pairs,
    insert_pair,
    pair_rank,
    pair_score,
    write_pairs,
)
from starling.cluster.store.values.ranges import LexRange
from starling.cluster.store.values.ranking import Ranking
from starling.cluster.store.values.sampling import scan_stop
from starling.cluster.store.values.scored_list import ScoredList
from starling.cluster.store.values.signals import handle_signals
from starling.cluster.store.values.views import in_batches
from starling.protocol.doubles import parse_decimal
from starling.protocol.nan import is_nan
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.packed import read_listpack
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer
from starling.protocol.resp.builder import ReplyBuilder

_BATCH_SIZE = 1024
"""The number of members read at a time when all are needed."""

_SCANNED_WHOLE_MAX = 64


class SortedSet(Packed):
    """A Redis sorted set.

    A small one is packed as alternating members and scores, and a large one is a Ranking. Ranges are
    half-open pairs of ranks (start, stop). The built-in commands use the methods that return NaN or -1 for a
    missing member, since these need no Python object in the compiled build.
    """

    __slots__ = ()

    @classmethod
    def from_items(
        cls, items: Iterable[tuple[bytes, float]], limits: Limits = DEFAULT_LIMITS, *, packed: bool = False
    ) -> SortedSet:
        """Builds a sorted set from (member, score) pairs. See sorted_set_of() for the options."""
        members = ScoredList()
        for member, score in dict(items).items():
            members.add(member, _checked(score))
        return sorted_set_of(members, limits, packed)

    def _fill(self, members: ScoredList) -> None:
        """Fills an empty set with sorted members. A Ranking stops at the first duplicate."""
        if not self.is_converted() and can_pack(members.count, members.count * members.longest):
            append_pairs(self, members)
        else:
            self._adopt_members(members)

    def _adopt_members(self, members: ScoredList) -> Ranking:
        ranking = Ranking()
        ranking.reserve(members.count)
        ranking.append_all(members)
        self.adopt(ranking)
        return ranking

    def _unpack(self) -> Ranking:
        members = ScoredList()
        self.collect(members, 0, len(self))
        return self._adopt_members(members)

    def _ranking(self) -> Ranking | None:
        return self.storage()  # type: ignore[return-value]  # cast() would be a call

    def convert(self) -> None:
        """Permanently changes the encoding to skiplist."""
        if not self.is_converted():
            # An existing Ranking is rebuilt too, so that both builds scan the members in the same order.
            self._unpack().is_converted = True

    def copy(self) -> SortedSet:
        """Returns an independent sorted set with the same content and encoding."""
        result, ranking = SortedSet(), self._ranking()
        if ranking is None:
            result.copy_packed(self)
            return result
        copied, batch = Ranking(), ScoredList()
        copied.reserve(ranking.count)
        for start in range(0, ranking.count, _BATCH_SIZE):
            batch.clear()
            ranking.collect(batch, start, min(ranking.count, start + _BATCH_SIZE))
            copied.append_all(batch)
        result.adopt(copied)
        copied.is_converted = ranking.is_converted
        return result

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports."""
        return "skiplist" if self.is_converted() else "listpack"

    def __len__(self) -> int:
        ranking = self._ranking()
        return self.count() // 2 if ranking is None else ranking.count

    # Members

    def __contains__(self, member: bytes) -> bool:
        return self.score(member) is not None

    def score(self, member: bytes) -> float | None:
        score = self.find_score(member)
        return None if is_nan(score) else score

    def find_score(self, member: bytes) -> float:
        """Returns a member's score, or NaN if it is missing."""
        ranking = self._ranking()
        if ranking is not None:
            return ranking.find_score(member)
        position = self.find(member, 2)
        return nan if position < 0 else pair_score(self, position)

    def set(self, member: bytes, score: float, limits: Limits = DEFAULT_LIMITS) -> float | None:
        """Sets a member's score. Returns the old score, or None for a new member."""
        old = self.set_score(member, _checked(score), limits)
        return None if is_nan(old) else old

    def set_score(self, member: bytes, score: float, limits: Limits) -> float:
        """Sets a member's score, which must not be NaN. Returns the old score, or NaN for a new member."""
        ranking = self._ranking()
        if ranking is not None and ranking.is_converted:
            return ranking.set_score(member, score)
        position = self.find(member, 2) if ranking is None else ranking.find(member)
        if position < 0 and (
            len(self) >= limits.zset_max_listpack_entries or len(member) > limits.zset_max_listpack_value
        ):
            ranking = self._unpack()
            ranking.is_converted = True
            return ranking.set_score(member, score)
        score = _without_negative_zero(score)
        if ranking is None and not can_pack(self.count() // 2 + 1, self.packed_bytes() + len(member)):
            ranking = self._unpack()
        if ranking is not None:
            return ranking.set_score(member, score)
        old = nan if position < 0 else pair_score(self, position)
        if old != score:
            if position >= 0:
                self.remove_elements(position, 2)
            insert_pair(self, member, score)
        return old

    def remove(self, member: bytes) -> bool:
        """Removes a member. Returns whether it existed."""
        ranking = self._ranking()
        return self.remove_group(member, 2) if ranking is None else ranking.delete(member)

    # Ranks

    def rank(self, member: bytes) -> int | None:
        """Returns a member's zero-based rank, or None if it is missing."""
        rank = self.find_rank(member)
        return None if rank < 0 else rank

    def find_rank(self, member: bytes) -> int:
        """Returns a member's zero-based rank, or -1 if it is missing."""
        ranking = self._ranking()
        if ranking is None:
            position = self.find(member, 2)
            return -1 if position < 0 else self.index_of(position) // 2
        score = ranking.find_score(member)
        return -1 if is_nan(score) else ranking.rank(score, member, inclusive=False)

    def score_rank(self, score: float, inclusive: bool) -> int:
        """Counts the members with a lower score. With `inclusive`, an equal score counts too."""
        return self._rank(score, None, inclusive)

    def _rank(self, score: float, member: bytes | None, inclusive: bool) -> int:
        ranking = self._ranking()
        if ranking is None:
            return pair_rank(self, score, member, inclusive)
        return ranking.rank(score, member, inclusive)

    def lex_bounds(self, members: LexRange, reverse: bool = False) -> tuple[int, int]:
        """Returns the ranks (start, stop) of the members within a lexicographic range.

        The result is well defined only if all scores are equal. With mixed scores, this imitates Redis:

        - Nothing matches if the first member is above the range or the last member is below it.
        - In a small set, Redis walks from the first member (the last if `reverse`). The result starts at the
          first member that is not before the range, and stops at the next one that is past the range.
        - In a large set, Redis's result depends on its random skiplist levels and cannot be reproduced.
        """
        size = len(self)
        if not size or members.is_empty():
            return 0, 0
        score = self._score_at(0)
        if score == self._score_at(size - 1):
            start = 0 if members.low is None else self._rank(score, members.low, members.low_exclusive)
            stop = (
                size if members.high is None else self._rank(score, members.high, not members.high_exclusive)
            )
            return start, max(start, stop)
        if members.starts_after(self.at(size - 1)[0]) or members.ends_before(self.at(0)[0]):
            return 0, 0
        if self.is_converted() and size > _SCANNED_WHOLE_MAX:
            start = self._bisect(members, 0, finds_end=False)
            return start, self._bisect(members, start, finds_end=True)
        return _walk(self.names(0, size, reverse), members, reverse)

    def _score_at(self, rank: int) -> float:
        ranking = self._ranking()
        return pair_score(self, self.position_of(2 * rank)) if ranking is None else ranking.score_at(rank)

    def _bisect(self, members: LexRange, low: int, finds_end: bool) -> int:
        """Returns the first rank from `low` on that is not before a range, or past it if `finds_end`."""
        high = len(self)
        while low < high:
            middle = (low + high) // 2
            member = self.at(middle)[0]
            if members.ends_before(member) if finds_end else not members.starts_after(member):
                high = middle
            else:
                low = middle + 1
        return low

    # Ranges

    def collect(self, into: ScoredList, start: int, stop: int) -> None:
        """Appends the members with ranks in [start, stop) to a list. The ranks must lie within the set."""
        ranking = self._ranking()
        if ranking is None:
            collect_pairs(self, into, start, stop)
        else:
            ranking.collect(into, start, stop)

    def write_range(
        self, out: ReplyBuilder, start: int, stop: int, reverse: bool, with_scores: bool, nested: bool
    ) -> None:
        """Adds the members with ranks in [start, stop) to a reply. The ranks must lie within the set.

        With `nested`, each member and its score form an array.
        """
        ranking = self._ranking()
        if ranking is None:
            write_pairs(self, out, start, stop, reverse, with_scores, nested)
        else:
            ranking.write_range(out, start, stop, reverse, with_scores, nested)

    def delete_ranks(self, start: int, stop: int) -> None:
        """Removes the members with ranks in [start, stop). The ranks must lie within the set."""
        ranking = self._ranking()
        if ranking is None:
            self.remove_elements(self.position_of(2 * start), 2 * (stop - start))
        else:
            ranking.delete_ranks(start, stop)

    def collect_scan(self, into: ScoredList, cursor: int, count: int) -> int:
        """Appends the members of one ZSCAN step to a list, and returns the next cursor."""
        ranking, size = self._ranking(), len(self)
        if ranking is None or not ranking.is_converted or size <= _SCANNED_WHOLE_MAX:
            self.collect(into, 0, size)
            return 0
        stop = scan_stop(cursor, size)
        start = stop - count if count < stop else 0
        ranking.collect_indexes(into, start, stop)
        return start

    # RDB files and DUMP payloads

    def rdb_type(self, _version: int) -> int:
        return codes.ZSET_2 if self.is_converted() else codes.ZSET_LISTPACK

    def write_rdb(self, writer: Writer) -> None:
        if not self.is_converted():
            writer.string(self.listpack() if self._ranking() is None else self._packed_copy().listpack())
            return
        batch, stop = ScoredList(), len(self)
        writer.length(stop)
        while stop:  # Redis writes the highest score first.
            batch.clear()
            self.collect(batch, max(0, stop - _BATCH_SIZE), stop)
            for index in range(batch.count - 1, -1, -1):
                writer.string(batch.member_at(index))
                writer.double(batch.score_at(index))
            stop -= batch.count
            if stop:
                handle_signals()

    def _packed_copy(self) -> SortedSet:
        result, members = SortedSet(), ScoredList()
        self.collect(members, 0, len(self))
        append_pairs(result, members)
        return result

    @staticmethod
    def from_rdb(source: Source, rdb_type: int, limits: Limits) -> SortedSet:
        """Reads an untrusted value of type ZSET_2 or ZSET_LISTPACK. Raises CorruptPayload."""
        return _read(source, rdb_type == codes.ZSET_LISTPACK, limits)

    # Ranges as Python objects

    def slice(self, start: int, stop: int, reverse: bool = False) -> list[tuple[bytes, float]]:
        """Returns the (member, score) pairs with ranks in [start, stop), in descending order if `reverse`."""
        members, stop = ScoredList(), min(stop, len(self))
        if start < stop:
            self.collect(members, max(0, start), stop)
        found = [(members.member_at(index), members.score_at(index)) for index in range(members.count)]
        return found[::-1] if reverse else found

    def __iter__(self) -> Iterator[tuple[bytes, float]]:
        """Yields (member, score) pairs in ascending order."""
        return in_batches(self, self.slice)

    def at(self, rank: int) -> tuple[bytes, float]:
        """Returns the (member, score) pair at a rank."""
        return self.slice(rank, rank + 1)[0]

    def names(self, start: int, stop: int, reverse: bool = False) -> list[bytes]:
        """Like slice(), without the scores."""
        return [member for member, _ in self.slice(start, stop, reverse)]


def sorted_set_of(members: ScoredList, limits: Limits, packed: bool = False) -> SortedSet:
    """Sorts distinct members and builds a sorted set of them, whose OBJECT ENCODING follows from the content.

    `packed` means that the members were loaded from a listpack. As in Redis, only the limit on their number
    then applies, and the limit on their length is ignored.
    """
    result = SortedSet()
    if members.count > limits.zset_max_listpack_entries or (
        not packed and members.longest > limits.zset_max_listpack_value
    ):
        result.mark_converted()
    else:
        for index in range(members.count):
            members.set_score(index, _without_negative_zero(members.score_at(index)))
    members.sort(reverse=False)
    result._fill(members)
    return result


def _read(source: Source, is_listpack: bool, limits: Limits) -> SortedSet:
    members = ScoredList()
    if is_listpack:
        data, loaded = source.string(), SortedSet()
        is_loaded = loaded.load_listpack(data)
        if is_loaded and len(loaded) <= limits.zset_max_listpack_entries and are_valid_pairs(loaded):
            return loaded
        items = loaded.packed_elements() if is_loaded else read_listpack(data)
        if len(items) % 2:
            raise CorruptPayload("a field without a value")
        for index in range(0, len(items), 2):
            members.add(items[index], _loaded_score(items[index + 1]))
    else:
        for _ in range(source.count(1)):
            member = source.string()
            members.add(member, source.double())
    for index in range(members.count):
        score = members.score_at(index)
        if is_nan(score):
            raise CorruptPayload("Zset with NAN score detected")
    result = sorted_set_of(members, limits, is_listpack)
    distinct = len(result)
    if result._ranking() is None:
        distinct = len(set(result.elements_from(result.first(), distinct, 2)))
    if distinct != members.count:
        raise CorruptPayload("Duplicate zset members detected")
    return result


def _loaded_score(text: bytes) -> float:
    try:
        return parse_decimal(text)
    except ValueError:
        pass
    try:
        return float(text)  # This also accepts NaN, which has its own error.
    except ValueError:
        raise CorruptPayload("score is not a number") from None


def _walk(names: list[bytes], members: LexRange, reverse: bool) -> tuple[int, int]:
    """Returns the ranks that Redis finds for a range in a listpack. `names` is in the order of the walk."""
    early, late = members.starts_after, members.ends_before
    if reverse:
        early, late = late, early
    start = 0
    while start < len(names) and early(names[start]):
        start += 1
    stop = start
    while stop < len(names) and not late(names[stop]):
        stop += 1
    return (len(names) - stop, len(names) - start) if reverse else (start, stop)


def _checked(score: float) -> float:
    """Rejects NaN, which has no place in the order."""
    if is_nan(score):
        raise ValueError("a score must not be NaN")
    return score


def _without_negative_zero(score: float) -> float:
    """Turns -0 into 0, as Redis does because its listpacks store that score as an integer."""
    return score + 0.0


register_packed_type(SortedSet)
