"""Keeps the first results of a query. Ties are broken by key, in the direction of the sort."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from typing import Any, TypeAlias

from starling.cluster.search.budget import Budget
from starling.cluster.search.steps import RUN, Steps, sorted_in_steps

Row: TypeAlias = tuple[Any, bytes, int]
"""A value, a key and an id."""

_ROW_BYTES = 180
"""It includes the copies that a sort makes. An id alone takes a quarter of that."""


class Best:
    """It sorts once it has twice the wanted rows. The last wanted one then rejects most others."""

    def __init__(self, keys: list[bytes], count: int, is_descending: bool, budget: Budget) -> None:
        """`count` must be positive."""
        self._keys, self._count, self._is_descending = keys, count, is_descending
        self._rows: list[Row] = []
        self._last: Row | None = None
        self._floor = -inf
        self._budget, self._held_bytes, self._texts, self._text_bytes = budget, 0, 0, 0

    def offer_scores(self, ids: Sequence[int], scores: Sequence[float]) -> None:
        """A row's value is its negated score."""
        for at in range(len(ids)):
            if scores[at] > self._floor or (scores[at] == self._floor and self._precedes_last(ids[at])):
                self._add(-scores[at], ids[at])
                if self._last is not None:
                    self._floor = -self._last[0]

    def offer_keys(self, ids: Sequence[int], after: bytes | None) -> None:
        """A row's value is its key. It leaves out the keys up to `after`."""
        for at in range(len(ids)):
            if self._precedes_last(ids[at]) and (after is None or self._keys[ids[at]] > after):
                self._add(self._keys[ids[at]], ids[at])

    def offer_values(self, ids: Sequence[int], value_of: Callable[[int], Any]) -> None:
        """It leaves out the ids without a value."""
        for at in range(len(ids)):
            value, last = value_of(ids[at]), self._last
            if value is not None and (
                self._precedes_last(ids[at])
                if last is None or value == last[0]
                else (value > last[0]) == self._is_descending
            ):
                self._add(value, ids[at])
                if type(value) is bytes:
                    self._texts, self._text_bytes = self._texts + 1, self._text_bytes + len(value)

    def _precedes_last(self, id_: int) -> bool:
        return self._last is None or (self._keys[id_] > self._last[1]) == self._is_descending

    def _add(self, value: object, id_: int) -> None:
        self._rows.append((value, self._keys[id_], id_))
        if RUN >= len(self._rows) >= 2 * self._count:
            self._rows.sort(reverse=self._is_descending)
            del self._rows[self._count :]
            self._last = self._rows[-1]

    def settle(self) -> Steps[None]:
        """Call it between batches of offers. It ends a step, and sorts what was too much for one."""
        self._hold(len(self._rows))
        yield
        if len(self._rows) >= 2 * self._count:
            self._last = (yield from self.rows())[-1]
            self._floor = -inf

    def _hold(self, rows: int) -> None:
        size_bytes = rows * (_ROW_BYTES + self._text_bytes // max(self._texts, 1))
        self._budget.hold_result(size_bytes - self._held_bytes)
        self._held_bytes = size_bytes

    def rows(self) -> Steps[list[Row]]:
        self._hold(len(self._rows))
        self._rows = rows = yield from sorted_in_steps(self._rows, self._is_descending)
        while len(rows) > self._count + RUN:
            del rows[-RUN:]
            yield
        del rows[self._count :]
        self._hold(len(rows))
        return rows

    def ids(self) -> Steps[list[int]]:
        rows, ids = (yield from self.rows()), []
        while len(rows) > RUN:
            ids += [row[2] for row in reversed(rows[-RUN:])]
            del rows[-RUN:]
            yield
        self._text_bytes = 0
        self._hold((len(rows) + len(ids)) // 4)
        return [row[2] for row in rows] + ids[::-1]
