"""A key of an RDB file, of which there are millions: this class is among those that are compiled."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from starling.protocol.rdb.records import Record


class KeyRecord:
    """`expire_ms` is unix time, 0 for never; `idle_s` and `frequency` are there if the file has them."""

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
