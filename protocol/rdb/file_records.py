"""The top-level records of an RDB file. This module is compiled because a file can hold millions of keys."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from starling.protocol.rdb.records import Record


class KeyRecord:
    """One key of an RDB file with its value. `expire_ms` is a unix time, or 0 for no TTL.

    `idle_s` and `frequency` are the LRU and LFU data, or None if the file has none.
    """

    __slots__ = ("database", "expire_ms", "frequency", "idle_s", "key", "record")

    def __init__(
        self,
        database: int,
        key: bytes,
        record: Record,
        expire_ms: int = 0,
        idle_s: int | None = None,
        frequency: int | None = None,
    ) -> None:
        self.database = database
        self.key = key
        self.record = record
        self.expire_ms = expire_ms
        self.idle_s = idle_s
        self.frequency = frequency

    def __eq__(self, other: object) -> bool:
        return isinstance(other, KeyRecord) and self._fields() == other._fields()

    def __repr__(self) -> str:
        return f"KeyRecord{self._fields()}"

    def _fields(self) -> tuple[int, bytes, Record, int, int | None, int | None]:
        return self.database, self.key, self.record, self.expire_ms, self.idle_s, self.frequency
