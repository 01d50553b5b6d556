"""Computes a first GROUPBY of tags from the index, without a row for each document.

The documents that have the same values become one row: that of the first by key, with the pieces of state
that all of them give each reducer. Any other document keeps its own row, so the result is the same.
"""

from __future__ import annotations

from math import prod
from typing import TypeAlias

from pyroaring import BitMap

from starling.cluster.search.aggregation.decimals import Total
from starling.cluster.search.aggregation.request import Group, Load, Request
from starling.cluster.search.bitmaps import block_of, first_by_key, united
from starling.cluster.search.fields.numeric import NumericIndex
from starling.cluster.search.fields.tag import TagIndex
from starling.cluster.search.indexing.snapshot import Snapshot
from starling.cluster.search.steps import Steps

Pieces: TypeAlias = list[float | tuple[float, int] | None]
"""For each reducer, an argument of its merge(), or None."""

_BLOCK_IDS = 1 << 17
_DOCUMENTS_PER_GROUP = 8
"""With smaller groups, rows are faster."""
_PIECE_BYTES = 150
_IDS_PER_WORK = 128


class Grouping:
    def __init__(self, snapshot: Snapshot) -> None:
        self._snapshot, self._budget = snapshot, snapshot.budget
        self._tags: list[TagIndex] = []
        self._reducers: list[tuple[bytes, NumericIndex | None]] = []
        self.pieces: dict[int, Pieces] = {}

    def applies_to(self, request: Request, matches: int) -> bool:
        paths: dict[bytes, bytes] = {}
        for stage in request.stages:
            if isinstance(stage, Group):
                return self._find_fields(stage, paths) and _DOCUMENTS_PER_GROUP * prod(
                    [1 + len(each.terms.postings.by_word) for each in self._tags]
                ) <= min(matches, _BLOCK_IDS)
            if not isinstance(stage, Load) or stage.paths is None:
                break
            paths = stage.paths | paths
        return False

    def _find_fields(self, stage: Group, paths: dict[bytes, bytes]) -> bool:
        for name in stage.names:
            if not isinstance(tags := self._index(paths.get(name, name)), TagIndex):
                return False
            self._tags.append(tags)
        for function, args, _ in stage.reducers:
            numbers = self._index(paths.get(args[0], args[0])) if args else None
            if function.upper() == b"COUNT":
                self._reducers.append((b"COUNT", None))
            elif function.upper() in (b"SUM", b"MIN", b"MAX", b"AVG") and isinstance(numbers, NumericIndex):
                self._reducers.append((function.upper(), numbers))
            else:
                return False
        return True

    def _index(self, name: bytes) -> object:
        field = self._snapshot.field(name)
        is_usable = field and "NOINDEX" not in field.flags and field not in self._snapshot.unbuilt
        return self._snapshot.fields[name] if is_usable else None

    def rows(self, ids: BitMap) -> Steps[BitMap]:
        """Returns the ids that get a row, and fills `pieces` for those that stand for others too."""
        numbers = [each.irregular for _, each in self._reducers if each is not None]
        numbers += [each.rounded for _, each in self._reducers if each is not None]
        irregular = ids & united([each.irregular for each in self._tags] + numbers)
        regular = ids - irregular if irregular else ids
        for start in range(0, len(regular), _BLOCK_IDS):
            yield from self._split(block_of(regular, start, _BLOCK_IDS), 0)
        return irregular | BitMap(self.pieces)

    def _split(self, ids: BitMap, depth: int) -> Steps[None]:
        if depth == len(self._tags):
            snapshot = self._snapshot
            self._budget.hold(_PIECE_BYTES * (1 + len(self._reducers)))
            first = first_by_key(snapshot.keys, snapshot.key_ranks, ids.to_array()) if depth else ids.min()
            self.pieces[first] = _pieces(self._reducers, ids)
            self._budget.work += (1 + len(self._reducers)) * len(ids) // _IDS_PER_WORK
            return
        terms, parts = self._tags[depth].terms, []
        for tags in terms.words.batches():
            for tag in tags.copy():
                if part := ids & terms.postings.get(tag):
                    parts.append(part)
                    yield from self._split(part, depth + 1)
                if self._budget.should_yield(2):
                    yield
        if sum(map(len, parts)) < len(ids):
            yield from self._split(ids - united(parts), depth + 1)


def _pieces(reducers: list[tuple[bytes, NumericIndex | None]], ids: BitMap) -> Pieces:
    pieces: dict[NumericIndex | None, dict[bytes, float | tuple[float, int]]] = {None: {b"COUNT": len(ids)}}
    for _, numbers in reducers:
        if numbers is not None and numbers not in pieces:
            high, low, spacing, lowest, highest = numbers.summary(present := ids & numbers.present)
            total = Total(high, low, spacing).value()
            pieces[numbers] = {}
            if present:
                pieces[numbers] = {b"SUM": total, b"MIN": lowest, b"MAX": highest}
                pieces[numbers][b"AVG"] = total, len(present)
    return [pieces[numbers].get(function) for function, numbers in reducers]
