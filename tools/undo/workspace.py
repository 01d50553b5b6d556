"""Loads the keys that a replay touches into two local servers, and writes them back to the store."""

from __future__ import annotations

from collections.abc import Iterable

from starling.protocol.archiving import NodeState
from starling.tools.undo.local_server import LocalServer
from starling.tools.undo.store import KeyStore, Row
from starling.tools.undo.values import are_equal, have_same_content

_KEYS_MAX = 200_000
_BYTES_MAX = 256 << 20


class Workspace:
    """`actual` has each loaded key, and `wanted` only those that differ.

    The store is current only after save(). To bound the memory, call make_room() after each chunk.
    """

    def __init__(self, store: KeyStore, state: NodeState) -> None:
        self.store = store
        self.actual, self.wanted = LocalServer(state), LocalServer(state)
        self.loaded: dict[tuple[int, bytes], Row] = {}
        self.recent: dict[tuple[int, bytes], Row] = {}
        """The keys that were opened at the current time, and may be written again without open()."""
        self._changed: dict[int, Row] = {}
        self._bytes = self._largest_bytes = 0

    def set_time(self, time_ms: int) -> None:
        self.actual.clock.now_ms = self.wanted.clock.now_ms = time_ms
        self.recent.clear()

    def open(self, database: int, key: bytes, found: Row | None = None) -> Row:
        """Returns the row of a key that is about to be written. `found` saves the search for it."""
        if (row := self.loaded.get((database, key))) is None:
            row = found or self.store.find(database, key) or self.store.new_row(database, key)
            self.loaded[database, key], row.skipped = row, bytearray(row.skipped)
            for server, reference in ((self.actual, row.actual), (self.wanted, row.differs and row.wanted)):
                if reference and (value := self.store.read(reference)):
                    server.put(database, key, value)
                    self._bytes += value.weight
                    self._largest_bytes = max(self._largest_bytes, value.weight)
        self._changed[row.id] = self.recent[database, key] = row
        return row

    def links(self, row: Row) -> list[bytes]:
        """Returns the keys that either value of a loaded key names."""
        name = row.database, row.key
        return [*dict.fromkeys(self.actual.links(*name) + self.wanted.links(*name))]

    def diverge(self, row: Row) -> None:
        """Gives a key a wanted value of its own, before a write that the two values do not share."""
        if not row.differs:
            row.differs = True
            self.wanted.put(row.database, row.key, self.actual.get(row.database, row.key))

    def converge(self, row: Row) -> None:
        row.differs = False
        self.wanted.put(row.database, row.key, None)

    def is_settled(self, row: Row) -> bool:
        """Returns whether the two values are equal, apart from their expiry. Equal keys are merged."""
        if not row.differs:
            return True
        pair = self.actual.get(row.database, row.key), self.wanted.get(row.database, row.key)
        if not have_same_content(*pair, now_ms := self.actual.clock.now_ms):
            return False
        if are_equal(*pair, now_ms):
            self.converge(row)
        return True

    def save(self) -> None:
        for row in self._changed.values():
            row.actual = row.wanted = self.store.write(self.actual.get(row.database, row.key))
            if row.differs:
                row.wanted = self.store.write(self.wanted.get(row.database, row.key))
            row.is_tried = False
        self.store.save(self._changed.values())
        self._changed.clear()
        self.recent.clear()

    def update(self, rows: Iterable[Row]) -> None:
        """Stores rows that were read after save(), and changed outside the workspace."""
        self.store.save(rows := [*rows])
        for row in rows if self.loaded else ():
            self._unload(row.database, row.key)

    def make_room(self, written_bytes: int) -> None:
        """The largest key does not count, or it would be saved and loaded again for each write."""
        self._bytes += written_bytes
        if len(self.loaded) > _KEYS_MAX or self._bytes - 2 * self._largest_bytes > _BYTES_MAX:
            self.clear()

    def clear(self) -> None:
        self.save()
        for database, key in [*self.loaded]:
            self._unload(database, key)
        self._bytes = self._largest_bytes = 0

    def _unload(self, database: int, key: bytes) -> None:
        if self.loaded.pop((database, key), None):
            self.actual.put(database, key, None)
            self.wanted.put(database, key, None)
