"""Keeps the keys of an undo on disk: a row for each in SQLite, and the values in a temporary file.

A key has two values. The *actual* one is that of the whole history, which the live key should have too.
The *wanted* one is that of the history without the bad writes.
"""

from __future__ import annotations

import os
import sqlite3
import tempfile
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import starmap
from struct import Struct
from typing import NamedTuple

from starling.protocol.keyslot import key_slot
from starling.protocol.spread import HOME_SLOT, Spread
from starling.tools.lib.files.temporary import discard, temporary_space
from starling.tools.lib.nodes.spread import is_mixed
from starling.tools.undo.values import Value

type Reference = bytes | None
"""Where a value is in the file, with its other fields. None stands for a missing key."""
type Covers = Callable[[int, bytes], bool]

_REFERENCE = Struct("<qqqq??")
_CACHE_BYTES = 48 << 20
_ROWS_PER_QUERY = 4000
_COLUMNS = "id, db, key, slot, actual, wanted, is_affected, differs, is_tried, outcome, reason, skipped"
_PENDING = "differs AND reason = ''"
_EMPTY = "actual = NULL, wanted = NULL, differs = 0, skipped = x''"
_SCHEMA = f"""
PRAGMA journal_mode = OFF;
PRAGMA cache_size = -{_CACHE_BYTES >> 10};
CREATE TABLE keys (id INTEGER PRIMARY KEY, db, key, slot, actual, wanted, is_affected DEFAULT 0,
    differs DEFAULT 0, is_tried DEFAULT 0, outcome DEFAULT '', reason DEFAULT '', skipped DEFAULT x'');
CREATE UNIQUE INDEX by_name ON keys (db, key);
CREATE INDEX pending ON keys (id) WHERE {_PENDING};
CREATE TABLE scope (slot INTEGER PRIMARY KEY);
"""


class Scope(NamedTuple):
    """The keys that a shard with these `slots` has in some `databases`."""

    databases: Sequence[int]
    slots: Collection[int]
    spread: Spread


@dataclass(slots=True)
class Row:
    id: int
    database: int
    key: bytes
    slot: int
    """The key's hash slot, even in a whole database."""
    actual: Reference = None
    wanted: Reference = None
    is_affected: bool = False
    """A bad write has changed the key, or one from which it was computed."""
    differs: bool = False
    """The two values may differ."""
    is_tried: bool = False
    """The key could not be replaced, and no write to it has been replayed since."""
    outcome: str = ""
    """What this run has done to the live key."""
    reason: str = ""
    """Why the key is a conflict."""
    skipped: bytes | bytearray = b""
    """The writes that only the actual value has, as in notes.py."""

    def columns(self) -> tuple[object, ...]:
        flags = self.is_affected, self.differs, self.is_tried
        return (
            self.id,
            self.database,
            self.key,
            self.slot,
            self.actual,
            self.wanted,
            *flags,
            self.outcome,
            self.reason,
            self.skipped,
        )


def expiry_and_weight(reference: bytes) -> tuple[int, int]:
    return _REFERENCE.unpack(reference)[2:4]


def has_links(reference: Reference) -> bool:
    return reference is not None and bool(reference[-1])


class KeyStore:
    """All methods raise sqlite3.Error or AdminError if the disk is full."""

    def __init__(self) -> None:
        self._sql = sqlite3.connect("")
        self._sql.executescript(_SCHEMA)
        with temporary_space("the values"):
            self._file = tempfile.TemporaryFile()  # noqa: SIM115 - close() closes it
        self._end = self._flushed = self._last_id = 0

    def close(self) -> None:
        self._sql.close()
        discard(self._file)

    def write(self, value: Value | None) -> Reference:
        if value is None:
            return None
        start = self._end
        try:
            self._end += self._file.write(value.data)
        except OSError:
            with temporary_space("the values"):  # It is too slow to enter for each key.
                raise
        return _REFERENCE.pack(start, self._end - start, *value[1:])

    def read(self, reference: Reference) -> Value | None:
        if reference is None:
            return None
        start, size, *fields = _REFERENCE.unpack(reference)
        if start + size > self._flushed:
            with temporary_space("the values"):
                self._file.flush()
            self._flushed = self._end
        data = os.pread(self._file.fileno(), size, start)
        while len(data) < size:  # One read returns at most 2 GB.
            data += os.pread(self._file.fileno(), size - len(data), start + len(data))
        return Value(data, *fields)

    def add(self, keys: Iterable[tuple[int, bytes, int, Value | None]]) -> None:
        """Takes the database, name, slot and value of keys. It keeps the rows that it has."""

        def rows() -> Iterator[tuple[object, ...]]:
            for database, key, slot, value in keys:
                self._last_id += 1
                yield self._last_id, database, key, slot, self.write(value)

        columns = "id, db, key, slot, actual, wanted"
        self._sql.executemany(
            f"INSERT OR IGNORE INTO keys ({columns}) VALUES (?1, ?2, ?3, ?4, ?5, ?5)", rows()
        )

    def new_row(self, database: int, key: bytes) -> Row:
        self._last_id += 1
        return Row(self._last_id, database, key, key_slot(key))

    def find(self, database: int, key: bytes) -> Row | None:
        query = f"SELECT {_COLUMNS} FROM keys WHERE db = ? AND key = ?"
        found = self._sql.execute(query, (database, key)).fetchone()
        return Row(*found) if found else None

    def by_ids(self, ids: Iterable[int]) -> list[Row]:
        query = f"SELECT {_COLUMNS} FROM keys WHERE id = ?"
        return [Row(*found) for each in ids for found in self._sql.execute(query, [each])]

    def save(self, rows: Iterable[Row]) -> None:
        self._sql.executemany(f"REPLACE INTO keys VALUES ({'?, ' * 11}?)", map(Row.columns, rows))

    def remove_missing(self) -> None:
        self._sql.execute("DELETE FROM keys WHERE actual IS NULL")

    def keep_only(self, scope: Scope) -> None:
        self._sql.execute(f"DELETE FROM keys WHERE NOT ({self._scope(scope)})")

    def all(self) -> Iterator[Row]:
        return self._rows("1")

    def pending(self) -> Iterator[Row]:
        """Yields the rows whose values may differ, and that are no conflict by themselves."""
        return self._rows(_PENDING)

    def pending_with_links(self) -> Iterator[Row]:
        return self._rows(f"{_PENDING} AND substr(wanted, -1) = x'01'")

    def listed(self) -> Iterator[Row]:
        return self._rows("(is_affected OR differs)")

    def _rows(self, condition: str) -> Iterator[Row]:
        """Rows may be saved meanwhile."""
        query, after = f"SELECT {_COLUMNS} FROM keys WHERE {condition} AND id > ? ORDER BY id LIMIT ?", 0
        while found := self._sql.execute(query, (after, _ROWS_PER_QUERY)).fetchall():
            yield from starmap(Row, found)
            after = found[-1][0]

    def flush(self, scope: Scope, reason: str = "") -> None:
        """Applies a good flush. With a `reason`, the keys that differ become conflicts."""
        self._sql.execute(
            "UPDATE keys SET "
            "reason = iif(is_affected AND differs AND wanted NOT NULL AND reason = '', ?, reason), "
            f"{_EMPTY} WHERE {self._scope(scope)} AND (wanted NOT NULL OR differs OR is_affected)",
            [reason],
        )

    def skip_flush(self, scope: Scope, entry: bytes, covers: Covers | None) -> None:
        """Applies a bad flush to the actual values, and to the wanted ones that `covers` leaves out."""
        where = f"{self._scope(scope)} AND actual NOT NULL"
        if covers is not None:
            self._sql.create_function("covers", 2, covers)
            self._sql.execute(f"UPDATE keys SET {_EMPTY} WHERE {where} AND NOT covers(db, key)")
        self._sql.execute(
            "UPDATE keys SET actual = NULL, is_affected = 1, differs = 1, is_tried = 0, "
            f"skipped = CAST(skipped || ? AS BLOB) WHERE {where}",
            [entry],
        )

    def _scope(self, scope: Scope) -> str:
        databases, slots, spread = scope
        self._sql.execute("DELETE FROM scope")
        self._sql.executemany("INSERT INTO scope VALUES (?)", ((each,) for each in slots))
        # A scan in the order of the rows is much faster than one by the index, unless the database is small.
        column = "+db" if 0 in databases else "db"
        slot = f"iif(db IN ({spread}), slot, {HOME_SLOT})" if is_mixed(spread) else "slot"
        return f"{column} IN ({', '.join(map(str, databases))}) AND {slot} IN scope"

    def swap(self, one: int, other: int) -> None:
        """Applies a good SWAPDB. The detour over negative numbers keeps the names unique."""
        self._sql.execute("UPDATE keys SET db = -1 - (?1 + ?2 - db) WHERE db IN (?1, ?2)", (one, other))
        self._sql.execute("UPDATE keys SET db = -1 - db WHERE db < 0")

    def skip_swap(self, one: int, other: int, entry: bytes, covers: Covers) -> None:
        """Applies a bad SWAPDB to the actual values, and to the wanted ones that `covers` leaves out."""
        names = self._sql.execute("SELECT key FROM keys WHERE db IN (?, ?) GROUP BY +key", (one, other))
        for (key,) in names if one != other else ():
            rows = [self.find(each, key) or self.new_row(each, key) for each in (one, other)]
            rows[0].actual, rows[1].actual = rows[1].actual, rows[0].actual
            for row in rows:
                row.is_affected = row.differs = covers(row.database, key)
                row.wanted = row.wanted if row.differs else row.actual
                row.skipped = bytes(row.skipped) + entry
            self.save(rows)
