"""The open cursors of a node.

If its request can_stream(), a cursor holds a batch of rows and the last key that it has reached. Each
batch is a query of its own for the next keys, so no write or slot migration can make it skip or repeat one.
It needs no snapshot and no state on other shards. Each batch passes over the keys of all matches, so the
batches double in size to keep the passes few.

Any other cursor holds its whole result.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random
from typing import TYPE_CHECKING, NamedTuple

from starling.cluster.search.budget import QueryMemory
from starling.cluster.spec.errors import CommandError

if TYPE_CHECKING:
    from starling.cluster.search.schema import Schema

MAX_CURSORS_PER_INDEX = 128
_BATCH_SHARE = 64
_BATCH_BYTES_MAX = 8 << 20
_ARGUMENT_BYTES = 48


class Batch(NamedTuple):
    """Up to so many matches with keys beyond `after`. It ends early once its rows take `size_bytes`."""

    after: bytes | None
    matches: int
    size_bytes: int


@dataclass(slots=True, eq=False)
class Result:
    """`rows` has the packed rows that are still to be sent, which take `size_bytes`."""

    total: int
    rows: deque[bytes]
    size_bytes: int
    last_key: bytes | None = None
    """Where the batch has ended, if there are more matches."""
    next_matches: int = 0
    was_page_full: bool = False

    def is_finished(self) -> bool:
        """As in Redis, a full page is never the last. Some clients ignore the page that ends a cursor."""
        return not self.rows and self.last_key is None and not self.was_page_full

    def extend(self, batch: Result) -> None:
        self.rows += batch.rows
        self.size_bytes += batch.size_bytes
        self.last_key, self.next_matches = batch.last_key, batch.next_matches


@dataclass(slots=True, eq=False)
class Cursor:
    schema: Schema
    is_dropped: Callable[[], bool]
    argv: list[bytes]
    result: Result
    count: int
    timeout_ms: int | None
    max_idle_ms: int
    used_ms: int
    is_confirmed: Callable[[], bool] | None = None
    """Until the writes that the last batch has read have their acks, it tests for that."""
    counted_bytes: int = 0
    is_busy: bool = False
    """A read is in progress."""

    def has_expired(self, now_ms: int) -> bool:
        return self.is_dropped() or now_ms - self.used_ms > self.max_idle_ms


def node_mark(node_id: str) -> int:
    """Returns the low 16 bits of the ids of a node's cursors."""
    return int(node_id[:4] or "0", 16)


class Cursors:
    def __init__(self, memory: QueryMemory) -> None:
        self.open: dict[int, Cursor] = {}
        self._memory = memory

    def add(self, cursor: Cursor, rng: Random, node_id: str = "") -> int:
        """Returns a random id, so that one from another node or from before a restart finds no cursor. It
        fits the numbers of JavaScript, and Lua prints it without an exponent.
        """
        self.expire(cursor.used_ms)
        if self.count(cursor.schema.name) >= MAX_CURSORS_PER_INDEX:
            raise CommandError("Too many cursors allocated for index")
        while (id_ := rng.randrange(1, 1 << 30) << 16 | node_mark(node_id)) in self.open:
            pass
        self.open[id_] = cursor
        self._count(cursor)
        if sum([each.counted_bytes for each in self.open.values()]) > self._memory.limit_bytes():
            self.remove(id_)
            raise self._memory.refusal()
        return id_

    def _count(self, cursor: Cursor) -> None:
        size_bytes = cursor.result.size_bytes + sum([len(each) + _ARGUMENT_BYTES for each in cursor.argv])
        self._memory.size_bytes += size_bytes - cursor.counted_bytes
        cursor.counted_bytes = size_bytes

    def batch_bytes(self) -> int:
        """A share of the free memory, so that any number of cursors leave room for queries."""
        free_bytes = max(self._memory.limit_bytes() - self._memory.size_bytes, 0)
        return min(free_bytes // _BATCH_SHARE, _BATCH_BYTES_MAX)

    def count(self, name: bytes) -> int:
        return sum(cursor.schema.name == name for cursor in self.open.values())

    def remove(self, id_: int) -> None:
        self._memory.size_bytes -= self.open.pop(id_).counted_bytes

    @contextmanager
    def reading(self, id_: int, *, takes_rows: bool) -> Iterator[None]:
        """An interrupted read deletes the cursor if the next one would skip the rows that it took."""
        cursor, is_spoiled = self.open[id_], takes_rows
        cursor.is_busy = True
        try:
            yield
            is_spoiled = False
        finally:
            cursor.is_busy = False
            self._count(cursor)
            if is_spoiled or cursor.is_dropped() or (takes_rows and cursor.result.is_finished()):
                self.remove(id_)

    def expire(self, now_ms: int) -> None:
        for id_, cursor in list(self.open.items()):
            if cursor.has_expired(now_ms) and not cursor.is_busy:
                self.remove(id_)
