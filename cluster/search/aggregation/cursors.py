"""The open cursors of a node.

A cursor has its whole result from the start. So it holds no snapshot, and no write can make it skip or repeat
the row of another key, not even if the client deletes each batch of keys that it reads.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random
from typing import TYPE_CHECKING

from starling.cluster.search.reply_memory import ReplyMemory
from starling.cluster.spec.errors import CommandError

if TYPE_CHECKING:
    from starling.cluster.search.schema import Schema

MAX_CURSORS_PER_INDEX = 128
MAX_IDLE_MS = 300_000


@dataclass(slots=True, eq=False)
class Result:
    """`rows` has the packed rows that are still to be sent, which take `size_bytes`."""

    total: int
    rows: deque[bytes]
    size_bytes: int


@dataclass(slots=True, eq=False)
class Cursor:
    schema: Schema
    is_dropped: Callable[[], bool]
    result: Result
    count: int
    max_idle_ms: int
    used_ms: int
    is_busy: bool = False
    """A read is in progress."""

    def has_expired(self, now_ms: int) -> bool:
        return self.is_dropped() or now_ms - self.used_ms > self.max_idle_ms


def node_mark(node_id: str) -> int:
    """Returns the low 16 bits of the ids of a node's cursors."""
    return int(node_id[:4] or "0", 16)


class Cursors:
    def __init__(self, memory: ReplyMemory) -> None:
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
        self._memory.row_bytes += cursor.result.size_bytes
        return id_

    def count(self, name: bytes) -> int:
        return sum(cursor.schema.name == name for cursor in self.open.values())

    def remove(self, id_: int) -> None:
        self._memory.row_bytes -= self.open.pop(id_).result.size_bytes

    @contextmanager
    def reading(self, id_: int) -> Iterator[None]:
        """An interrupted read deletes the cursor, because the next one would skip the rows that it took."""
        cursor = self.open[id_]
        before_bytes, cursor.is_busy = cursor.result.size_bytes, True
        try:
            yield
            cursor.is_busy = False
        finally:
            self._memory.row_bytes -= before_bytes - cursor.result.size_bytes
            if cursor.is_busy or cursor.is_dropped() or not cursor.result.rows:
                self.remove(id_)

    def expire(self, now_ms: int) -> None:
        for id_, cursor in list(self.open.items()):
            if cursor.has_expired(now_ms) and not cursor.is_busy:
                self.remove(id_)
