"""Finds the keys that occur more than once in a set of RDB files, in bounded memory.

Hashes of the keys go to a temporary SQLite database, which spills to $TMPDIR and is deleted by the system.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator

from xxhash import xxh3_128_digest

from starling.tools.lib.files.temporary import sqlite_space

_ROWS_PER_INSERT = 10_000
_CONTENTS = "the index that finds duplicate keys"


class Duplicates:
    """Call add() for every key in order, and then finish(). A key's number is its position in the input."""

    def __init__(self) -> None:
        self._rows: list[tuple[bytes, int]] = []
        self._database = sqlite3.connect("")
        with sqlite_space(_CONTENTS):
            self._database.execute("CREATE TABLE keys (hash BLOB, number INTEGER)")
            self._database.execute("CREATE TABLE superseded (number INTEGER PRIMARY KEY)")

    def close(self) -> None:
        self._database.close()

    def add(self, number: int, database: int, key: bytes) -> None:
        self._rows.append((xxh3_128_digest(key, database), number))
        if len(self._rows) == _ROWS_PER_INSERT:
            self._flush()

    def _flush(self) -> None:
        with sqlite_space(_CONTENTS):
            self._database.executemany("INSERT INTO keys VALUES (?, ?)", self._rows)
        self._rows.clear()

    def finish(self) -> int:
        """Returns the number of keys that occur again later."""
        self._flush()
        with sqlite_space(_CONTENTS):
            return self._database.execute(
                "INSERT INTO superseded SELECT number FROM keys JOIN "
                "(SELECT hash, max(number) AS last FROM keys GROUP BY hash HAVING count(*) > 1) USING (hash) "
                "WHERE number < last"
            ).rowcount

    def superseded(self) -> Iterator[int]:
        """Yields the numbers of the keys that occur again later, in ascending order."""
        return (number for (number,) in self._database.execute("SELECT number FROM superseded ORDER BY 1"))
