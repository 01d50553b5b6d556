"""The keys that differ between the ends of a period, and what becomes of each. They are kept on disk."""

from __future__ import annotations

import sqlite3
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from enum import StrEnum, auto
from typing import NamedTuple

from starling.protocol.rdb.file_records import KeyRecord
from starling.tools.lib.archiver.clock import TOLERANCE_MS
from starling.tools.lib.archives.writes import OF_ALL_KEYS, UNKNOWN_DATABASE, Writes, written_keys
from starling.tools.lib.bulk.reading.inputs import Key
from starling.tools.lib.bulk.reading.large_key import LargeKey
from starling.tools.lib.bulk.writing.values import EXPIRY_SLACK_MS
from starling.tools.lib.console.stages import Findings
from starling.tools.undo.states import State, describe, describe_pieces

_BATCH_KEYS = 1000
_BATCH_BYTES = 1 << 20
_CACHE_BYTES = 48 << 20
"""Keys are updated in the order of their slots. An empty temporary node needs as much, and has ended."""
_EXAMPLES = 5
_EXPIRING = (b"DEL", b"UNLINK", b"HDEL")
"""A primary sends these for what has expired, too."""
_TO_OTHER_DATABASES = (b"MOVE", b"COPY")
_SCHEMA = """
PRAGMA journal_mode = OFF;
CREATE TABLE chosen (db, key, PRIMARY KEY (db, key)) WITHOUT ROWID;
CREATE TABLE seen (db, key, slot, shard, old DEFAULT x'', old_ms DEFAULT 0, old_bytes DEFAULT 0,
    new DEFAULT x'', new_ms DEFAULT 0, new_bytes DEFAULT 0, field_ms DEFAULT 0, position DEFAULT -1);
CREATE TABLE changes (db, key, slot, old, old_ms, old_bytes, new, new_ms, new_bytes, field_ms, position,
    is_rewritten, action, guard, is_done, PRIMARY KEY (db, key)) WITHOUT ROWID;
"""
_DIFFER = f"""
INSERT INTO changes SELECT db, key, slot, max(old), max(old_ms), max(old_bytes), max(new), max(new_ms),
    max(new_bytes), max(field_ms), max(position), 0, '', NULL, 0
FROM seen WHERE NOT ?1 OR (db, key) IN chosen GROUP BY db, key
HAVING (NOT ?3 OR max(new) = x'') AND NOT (max(new) = x'' AND max(old_ms) BETWEEN 1 AND ?2)
    AND (max(old) != max(new)
    OR max(old) != x'' AND abs(max(old_ms) - max(new_ms)) > {EXPIRY_SLACK_MS} * (min(shard) != max(shard)))
"""
"""A key that is gone, and would have expired anyway, has not changed. MIGRATE shifts an expiry a little."""
_REWRITE = """
UPDATE changes SET is_rewritten = 1
WHERE db = ?1 AND key = ?2 AND NOT (new_ms BETWEEN 1 AND ?3 OR field_ms BETWEEN 1 AND ?3)
"""


class Action(StrEnum):
    RESTORE = auto()
    DELETE = auto()
    CONFLICT = auto()
    """The key was written again after the period, and is left alone."""
    NONE = auto()
    """The key has its earlier state."""


class Change(NamedTuple):
    key: bytes
    slot: int
    old: State
    new: State
    is_rewritten: bool
    """The archive has a write to the key after the period."""


class Changes:
    """Add the keys of both ends, and then call compare(). All methods raise sqlite3.Error."""

    def __init__(self, now_ms: int) -> None:
        self.now_ms = now_ms
        self._sql = sqlite3.connect("")
        self._sql.executescript(_SCHEMA)
        self._has_choice = False
        self._databases: list[int] = []

    def close(self) -> None:
        self._sql.close()

    def choose(self, keys: Iterable[tuple[int, bytes]]) -> None:
        """Leaves out all other keys."""
        self._has_choice = True
        self._sql.executemany("INSERT OR IGNORE INTO chosen VALUES (?, ?)", keys)

    def add(self, shard: str, keys: Iterable[tuple[int, tuple[int, Key]]], *, is_end: bool) -> None:
        """Takes each key with its position in the files, and its slot."""

        def rows() -> Iterator[tuple[object, ...]]:
            for position, (slot, key) in keys:
                if type(key) is KeyRecord:
                    digest, size_bytes, field_ms = describe(key.record, self.now_ms)
                else:
                    assert isinstance(key, LargeKey)  # A node saves no type that it cannot read.
                    digest, size_bytes, field_ms = describe_pieces(key.pieces(), self.now_ms)
                last = field_ms if is_end else position
                yield key.database, key.key, slot, shard, digest, key.expire_ms, size_bytes, last

        side, extra = ("new", "field_ms") if is_end else ("old", "position")
        columns = f"db, key, slot, shard, {side}, {side}_ms, {side}_bytes, {extra}"
        self._sql.executemany(f"INSERT INTO seen ({columns}) VALUES (?, ?, ?, ?, ?, ?, ?, ?)", rows())

    def compare(self, *, only_deleted: bool) -> None:
        self._sql.execute(_DIFFER, (self._has_choice, self.now_ms, only_deleted))
        self._sql.execute("DROP TABLE seen")
        self._sql.execute(f"PRAGMA cache_size = -{_CACHE_BYTES >> 10}")
        self._databases = [each for (each,) in self._sql.execute("SELECT DISTINCT db FROM changes")]

    def note_later(self, writes: Writes) -> None:
        """A value cannot show that it was written again, as when a key was created and deleted."""
        own = self._databases if writes.database == UNKNOWN_DATABASE else [writes.database]
        rows: list[tuple[int, bytes, int]] = []
        for argv in writes.commands:
            if argv[0] in OF_ALL_KEYS:
                swapped = [int(each) for each in argv[1:3]] if argv[0] == b"SWAPDB" else own
                self._sql.executemany(
                    "UPDATE changes SET is_rewritten = 1 WHERE db = ? AND slot BETWEEN ? AND ?",
                    [
                        (database, *slots)
                        for database in (self._databases if argv[0] == b"FLUSHALL" else swapped)
                        for slots in writes.shard.state.slots
                    ],
                )
            else:
                expired_ms = writes.time_ms + TOLERANCE_MS if argv[0] in _EXPIRING else 0
                databases = _databases_of(argv, own) if argv[0] in _TO_OTHER_DATABASES else own
                rows += [(database, key, expired_ms) for key in written_keys(argv) for database in databases]
        self._sql.executemany(_REWRITE, rows)

    def undecided(self, *, rewritten: bool = False) -> Iterator[tuple[int, list[Change]]]:
        """Yields batches of one database. With `rewritten`, it has only the keys that have a later write."""
        for database in self._databases:
            after = b""
            while rows := self._sql.execute(
                "SELECT key, slot, old, old_ms, new, new_ms, is_rewritten, max(old_bytes, new_bytes) "
                "FROM changes WHERE db = ? AND key >= ? AND NOT is_done AND action NOT IN (?, ?) "
                "AND is_rewritten >= ? ORDER BY key LIMIT ?",
                (database, after, Action.NONE, Action.CONFLICT, rewritten, _BATCH_KEYS),
            ).fetchall():
                batch: list[Change] = []
                total_bytes = 0
                for key, slot, old, old_ms, new, new_ms, is_rewritten, size_bytes in rows:
                    if (total_bytes := total_bytes + size_bytes) > _BATCH_BYTES and batch:
                        break
                    batch.append(Change(key, slot, State(old, old_ms), State(new, new_ms), is_rewritten))
                yield database, batch
                after = batch[-1].key + b"\0"

    def decide(self, rows: Sequence[tuple[Action, bytes | None, int, bytes]]) -> None:
        """Takes each key's action and guard, and then its database and name."""
        self._sql.executemany("UPDATE changes SET action = ?, guard = ? WHERE db = ? AND key = ?", rows)

    def pending(self, action: Action) -> Iterator[tuple[int, int, bytes, int, bytes]]:
        """Yields the position, database, name, slot and guard of the keys that wait for an action, in the
        order of the files of the period's start.
        """
        query = "SELECT position, db, key, slot, guard FROM changes WHERE action = ? AND NOT is_done"
        return self._sql.execute(f"{query} ORDER BY position, db", [action])

    def finish(self, database: int, keys: Iterable[bytes]) -> None:
        query = "UPDATE changes SET is_done = 1 WHERE db = ? AND key = ?"
        self._sql.executemany(query, ((database, key) for key in keys))

    def give_up(self) -> None:
        query = "UPDATE changes SET action = ? WHERE NOT is_done AND action != ?"
        self._sql.execute(query, (Action.CONFLICT, Action.NONE))

    def findings(self, action: Action, *, rewritten: bool = False) -> Findings:
        where, found = "FROM changes WHERE action = ? AND is_rewritten >= ?", Findings()
        for database, key in self._sql.execute(
            f"SELECT db, key {where} LIMIT {_EXAMPLES}", (action, rewritten)
        ):
            found.add(database, key)
        (found.count,) = self._sql.execute(f"SELECT count(*) {where}", (action, rewritten)).fetchone()
        return found

    def listed(self) -> Iterator[tuple[str, int, bytes]]:
        return self._sql.execute("SELECT action, db, key FROM changes WHERE action != ?", [Action.NONE])

    def growth(self) -> Counter[int]:
        """Returns about how many bytes the restored keys add to each slot. Keys are deleted first."""
        query = (
            "SELECT slot, sum((old_bytes + length(key) * (new = x'')) * (action = ?1) - new_bytes) "
            "FROM changes WHERE action IN (?1, ?2) GROUP BY slot"
        )
        return Counter(dict(self._sql.execute(query, (Action.RESTORE, Action.DELETE))))


def _databases_of(argv: list[bytes], own: list[int]) -> list[int]:
    if argv[0] == b"MOVE":
        return [*own, int(argv[2])]
    options = [each.upper() for each in argv[3:]]
    return [int(options[options.index(b"DB") + 1])] if b"DB" in options else own
