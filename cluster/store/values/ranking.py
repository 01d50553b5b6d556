"""The members of a sorted set in the order of their scores, and of their bytes where scores are equal.

They lie in blocks, their scores side by side in arrays: a search through pairs of objects would wait for
memory twice at each step. To place a member, or to find its place, is O(log N).

Source: Fenwick, "A new data structure for cumulative frequency tables" (1994), for the ranks.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from itertools import accumulate, chain
from sys import getsizeof

_BLOCK_MAX = 1024


class Ranking:
    """A member is known here by its score and its bytes; a score is never NaN."""

    __slots__ = ("_bounds", "_members", "_scores", "_sums")

    def __init__(self, places: Iterable[tuple[float, bytes]] = ()) -> None:
        """`places` may be in any order."""
        ordered = sorted(places)
        blocks = [ordered[at : at + _BLOCK_MAX] for at in range(0, len(ordered) or 1, _BLOCK_MAX)]
        self._scores = [array("d", [score for score, _ in block]) for block in blocks]
        self._members = [[member for _, member in block] for block in blocks]
        """A block is empty only where there is no other."""
        self._bounds = [block[0] for block in blocks[1:]]
        """From where on places belong to each block but the first."""
        self._sums: list[int] | None = None
        """A Fenwick tree of the blocks' sizes; None until a rank is asked for, and when blocks are others."""

    def copy(self) -> Ranking:
        """An independent one of the same members."""
        return Ranking((score, member) for member, score in self)

    def __iter__(self) -> Iterator[tuple[bytes, float]]:
        """Members with their scores, in order."""
        return chain.from_iterable(map(zip, self._members, self._scores))

    def __sizeof__(self) -> int:
        """Without the members, which are those of the dict beside it."""
        lists = (self._scores, self._members, self._bounds)
        return object.__sizeof__(self) + sum(map(getsizeof, chain(lists, *lists)))

    def add(self, score: float, member: bytes) -> None:
        """Places a member that is not there."""
        block, at = self._find(score, member, False)
        scores, members = self._scores[block], self._members[block]
        scores.insert(at, score)
        members.insert(at, member)
        if len(members) <= _BLOCK_MAX:
            self._resized(block, 1)
            return
        half = _BLOCK_MAX // 2
        self._scores[block : block + 1] = scores[:half], scores[half:]
        self._members[block : block + 1] = members[:half], members[half:]
        self._bounds.insert(block, (scores[half], members[half]))
        self._sums = None

    def remove(self, score: float, member: bytes) -> bytes:
        """Removes a member and returns it: the very object that was kept. Raises ValueError for one that is
        not there."""
        block, at = self._find(score, member, False)
        members = self._members[block]
        if at == len(members) or (kept := members[at]) != member or self._scores[block][at] != score:
            raise ValueError(member)
        self._drop(block, at, at + 1)
        return kept

    def rank(self, score: float, member: bytes = b"", behind: bool = False) -> int:
        """How many come before such a member, whether it is there or not; with `behind` it counts as one."""
        block, rank = self._find(score, member, behind)
        sums = self._sums or self._sum_up()
        while block:
            rank += sums[block]
            block &= block - 1
        return rank

    def slice(self, start: int, stop: int, reverse: bool = False) -> list[tuple[bytes, float]]:
        """The members of these ranks with their scores, last first when reversed."""
        found: list[tuple[bytes, float]] = []
        for block, at, end in self._stretches(start, stop):
            found += zip(self._members[block][at:end], self._scores[block][at:end], strict=True)
        return found[::-1] if reverse else found

    def names(self, start: int, stop: int, reverse: bool = False) -> list[bytes]:
        """As slice(), without the scores."""
        found: list[bytes] = []
        for block, at, end in self._stretches(start, stop):
            found += self._members[block][at:end]
        return found[::-1] if reverse else found

    def remove_ranks(self, start: int, stop: int) -> None:
        """Removes the members of these ranks."""
        for block, at, end in reversed(self._stretches(start, stop)):
            self._drop(block, at, end)

    def _find(self, score: float, member: bytes, behind: bool) -> tuple[int, int]:
        """The block where such a member is or would be, and its place there."""
        block = bisect_right(self._bounds, (score, member))
        scores = self._scores[block]
        at = bisect_left(scores, score)
        if member or behind:
            find = bisect_right if behind else bisect_left
            at = find(self._members[block], member, at, bisect_right(scores, score, at))
        return block, at

    def _stretches(self, start: int, stop: int) -> list[tuple[int, int, int]]:
        """The blocks that have these ranks, each with the first place and the one behind the last."""
        sums, blocks = self._sums or self._sum_up(), len(self._members)
        block, at, step = 0, start, 1 << blocks.bit_length()
        while step := step >> 1:
            if block + step <= blocks and sums[block + step] <= at:
                block += step
                at -= sums[block]
        found = []
        end = at + stop - start
        while at < end and block < blocks:
            size = len(self._members[block])
            found.append((block, at, min(end, size)))
            block, at, end = block + 1, 0, end - size
        return found

    def _drop(self, block: int, at: int, end: int) -> None:
        del self._scores[block][at:end], self._members[block][at:end]
        if self._members[block] or not self._bounds:
            self._resized(block, at - end)
        else:
            del self._scores[block], self._members[block], self._bounds[max(0, block - 1)]
            self._sums = None

    def _resized(self, block: int, growth: int) -> None:
        sums, at = self._sums, block + 1
        while sums is not None and at < len(sums):
            sums[at] += growth
            at += at & -at

    def _sum_up(self) -> list[int]:
        starts = [0, *accumulate(map(len, self._members))]
        self._sums = [start - starts[at & at - 1] for at, start in enumerate(starts)]
        return self._sums
