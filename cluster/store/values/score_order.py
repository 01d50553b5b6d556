"""Keeps the members of a large sorted set ordered by score and then by member, in the pure-Python build.

Members are stored in blocks with their scores in contiguous arrays, because a search through tuples would
cost two cache misses per step. Insertion and rank lookup are O(log N).

Source: Fenwick, "A new data structure for cumulative frequency tables" (1994), for the ranks.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from itertools import accumulate
from math import inf, nextafter

_BLOCK_MAX = 1024
_SPARE_SCORES = 8


class ScoreOrder:
    """A sorted list of (score, member) pairs with rank lookup. Scores must not be NaN."""

    __slots__ = ("_bounds", "_members", "_scores", "_sums")

    def __init__(self) -> None:
        self._scores: list[array[float]] = [array("d")]
        self._members: list[list[bytes]] = [[]]
        """The members in score order, in blocks of at most 1024. Only a sole block may be empty."""
        self._bounds: list[tuple[float, bytes]] = []
        """The lower bound (score, member) of each block but the first, for finding a block by bisection."""
        self._sums: list[int] | None = None
        """A Fenwick tree of the number of members per block, for computing ranks.

        It is built on demand, and dropped when a block is added or removed.
        """

    def add(self, score: float, member: bytes) -> None:
        """Inserts a member that must not be present yet."""
        block, at = self._find(score, member, inclusive=False)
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
        """Removes a member and returns its stored bytes object, so that a new score can reuse it without a
        copy.

        Raises ValueError unless the member is present with this score.
        """
        block, at = self._find(score, member, inclusive=False)
        members = self._members[block]
        if at == len(members) or (kept := members[at]) != member or self._scores[block][at] != score:
            raise ValueError(member)
        self._drop(block, at, at + 1)
        return kept

    def rank(self, score: float, member: bytes = b"", inclusive: bool = False) -> int:
        """Counts the members that sort before (score, member), and an exact match if `inclusive`."""
        block, rank = self._find(score, member, inclusive)
        sums = self._sums or self._build_sums()
        while block:
            rank += sums[block]
            block &= block - 1
        return rank

    def score_rank(self, score: float, inclusive: bool) -> int:
        """Returns how many members have a lower score. With `inclusive`, an equal score counts too."""
        if inclusive and score == inf:
            return sum(map(len, self._members))
        return self.rank(nextafter(score, inf) if inclusive else score)

    def slice(self, start: int, stop: int, reverse: bool = False) -> list[tuple[bytes, float]]:
        """Returns the (member, score) pairs with ranks in [start, stop), in descending order if `reverse`."""
        found: list[tuple[bytes, float]] = []
        for block, at, end in self._block_ranges(start, stop):
            found += zip(self._members[block][at:end], self._scores[block][at:end], strict=True)
        return found[::-1] if reverse else found

    def names(self, start: int, stop: int, reverse: bool = False) -> list[bytes]:
        """Returns the members with ranks in [start, stop), without scores, descending if `reverse`."""
        found: list[bytes] = []
        for block, at, end in self._block_ranges(start, stop):
            found += self._members[block][at:end]
        return found[::-1] if reverse else found

    def remove_ranks(self, start: int, stop: int) -> None:
        """Removes the members with ranks in [start, stop)."""
        for block, at, end in reversed(self._block_ranges(start, stop)):
            self._drop(block, at, end)

    def _find(self, score: float, member: bytes, inclusive: bool) -> tuple[int, int]:
        """Returns where (score, member) is or would be inserted, as (block number, index within it)."""
        block = bisect_right(self._bounds, (score, member))
        scores = self._scores[block]
        at = bisect_left(scores, score)
        if member or inclusive:
            find = bisect_right if inclusive else bisect_left
            at = find(self._members[block], member, at, bisect_right(scores, score, at))
        return block, at

    def _block_ranges(self, start: int, stop: int) -> list[tuple[int, int, int]]:
        """Maps the ranks [start, stop) to their blocks, as (block number, start, stop) triples."""
        sums, blocks = self._sums or self._build_sums(), len(self._members)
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
            scores = self._scores[block]
            # An array keeps its capacity if it loses only a few items at a time.
            if scores.__sizeof__() > 2 * scores.itemsize * (len(scores) + _SPARE_SCORES):
                self._scores[block] = scores[:]
        else:
            del self._scores[block], self._members[block], self._bounds[max(0, block - 1)]
            self._sums = None

    def _resized(self, block: int, growth: int) -> None:
        sums, at = self._sums, block + 1
        while sums is not None and at < len(sums):
            sums[at] += growth
            at += at & -at

    def _build_sums(self) -> list[int]:
        starts = [0, *accumulate(map(len, self._members))]
        self._sums = [start - starts[at & at - 1] for at, start in enumerate(starts)]
        return self._sums
