"""A hash whose fields can have a TTL, as in Redis 7.4.

A plain Hash is converted by its first HEXPIRE and never converted back, so other hashes pay nothing.

Source: https://redis.io/docs/latest/commands/hexpire/
"""

from __future__ import annotations

from collections.abc import Mapping

from starling.cluster.store.key_entry import register_packed_type
from starling.cluster.store.values.field_table import FieldTable
from starling.cluster.store.values.hash import DUPLICATE_FIELDS, Hash
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.signals import handle_signals
from starling.cluster.store.values.views import BATCH, ExpiriesView
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.records import FIELD_EXPIRY_MAX_MS
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.versions import VALKEY_9
from starling.protocol.rdb.writer import Writer


class ExpiringHash(Hash):
    """A hash with field TTLs. Expiry times are in unix milliseconds, and 0 means none.

    The packed form is the time that indexed_at_ms() returns, and then each field, its value and its expiry.
    """

    __slots__ = ()

    @classmethod
    def of(cls, plain: Hash, expiries: Mapping[bytes, int] | None = None) -> ExpiringHash:
        """Returns a hash with the fields of `plain`, which must not be used afterwards, and these TTLs."""
        result = with_expiries(plain)
        for field, at_ms in (expiries or {}).items():
            result.expire(field, at_ms)
        return result

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports."""
        return "hashtable" if self.is_converted() else "listpackex"

    def _width(self) -> int:
        return 3

    def _position(self, index: int) -> int:
        return self.position_of(1 + 3 * index)

    def _append(self, field: bytes, value: bytes) -> int:
        if not self.count():
            self.insert_elements(self.first(), b"0")
        position = self.end()
        self.extend([field, value, b"0"])
        return position

    def _unpack(self) -> FieldTable:
        times, indexed_ms = self.expiry_range(0, self.size()), self.indexed_at_ms()
        table = Hash._unpack(self)
        for index in range(len(times)):
            table.set_expiry(index, times[index])
        table.indexed_ms = indexed_ms
        return table

    def set(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> bool:
        size = self.size()
        self.expire_at(self.store(field, value, limits), 0)
        return self.size() > size

    def expiry_at(self, position: int) -> int:
        table = self.table()
        return self.integer_at(self.skip(position, 2)) if table is None else table.expiry_at(position)

    def expire_at(self, position: int, at_ms: int) -> None:
        """Sets or removes the expiry of the field at a position."""
        table = self.table()
        if table is None:
            self.set_integer(self.skip(position, 2), at_ms)
        else:
            table.set_expiry(position, at_ms)
        if 0 < at_ms < self.indexed_at_ms():
            self.set_indexed(0)

    def expire(self, field: bytes, at_ms: int) -> None:
        """Sets the expiry of a field. Raises KeyError if the field is missing."""
        position = self.locate(field)
        if position < 0:
            raise KeyError(field)
        self.expire_at(position, max(1, at_ms))

    def persist(self, field: bytes) -> bool:
        """Removes a field's TTL. Returns whether it had one."""
        position = self.locate(field)
        if position < 0 or not self.expiry_at(position):
            return False
        self.expire_at(position, 0)
        return True

    @property
    def expiries(self) -> Mapping[bytes, int]:
        """A read-only mapping of the fields that have a TTL to their expiry times."""
        return ExpiriesView(self)

    def expiry_range(self, start: int, stop: int) -> list[int]:
        """Returns the expiry times of the fields with indexes in [start, stop)."""
        table, position = self.table(), self.skip(self._position(start), 2)
        found = []
        for index in range(start, stop):
            if table is None:
                found.append(self.integer_at(position))
                position = self.skip(position, 3)
            else:
                found.append(table.expiry_at(index))
        return found

    def earliest_ms(self) -> int:
        """Returns the earliest field expiry, or 0 if no field has a TTL. This walks a packed hash."""
        table = self.table()
        if table is not None:
            return table.next_ms()
        position, earliest_ms = self.first(), 0
        for _ in range(self.size()):
            position = self.skip(position, 3)
            at_ms = self.integer_at(position)
            if at_ms and (at_ms < earliest_ms or not earliest_ms):
                earliest_ms = at_ms
        return earliest_ms

    def indexed_at_ms(self) -> int:
        """Returns when active expiry (FieldExpiry) will visit this hash. No field expires earlier.

        It is 0 if the hash must be indexed, because it is new or a field has got an earlier expiry.
        """
        table = self.table()
        if table is not None:
            return table.indexed_ms
        return self.integer_at(self.first()) if self.count() else 0

    def set_indexed(self, at_ms: int) -> None:
        table = self.table()
        if table is not None:
            table.indexed_ms = at_ms
        elif self.count():
            self.set_integer(self.first(), at_ms)

    def is_due(self, now_ms: int) -> bool:
        """Returns whether any field has expired."""
        return self.indexed_at_ms() <= now_ms and 0 < self.earliest_ms() <= now_ms

    def purge(self, now_ms: int, limit: int = -1) -> list[bytes]:
        """Deletes the expired fields and returns their names, ordered by expiry and then by name.

        `limit` is the most fields to delete from a large hash. The caller must index the hash again.
        """
        table = self.table()
        expired: list[bytes] = []
        self.set_indexed(0)
        if table is not None:
            while len(expired) != limit and 0 < table.next_ms() <= now_ms:
                index = table.next_to_expire()
                expired.append(table.member_at(index))
                table.remove_at(index)
            return expired
        times, fields = self.expiry_range(0, self.size()), self.field_range(0, self.size())
        due = [(times[index], fields[index]) for index in range(len(times)) if 0 < times[index] <= now_ms]
        for _, field in due:
            self.delete(field)
        return [field for _, field in sorted(due)]

    def purge_named(self, now_ms: int, fields: list[bytes]) -> list[bytes]:
        """Deletes those of `fields` that have expired, and returns them."""
        expired = []
        for field in fields:
            position = self.locate(field)
            if position >= 0 and 0 < self.expiry_at(position) <= now_ms:
                self.delete_at(position)
                expired.append(field)
        return expired

    def copy_named(self, fields: list[bytes]) -> ExpiringHash:
        """Returns a hash with only those of `fields` that exist, and their TTLs."""
        result = ExpiringHash()
        for field in fields:
            position = self.locate(field)
            if position >= 0:
                stored = result.store(field, self.value_at(position), DEFAULT_LIMITS)
                result.expire_at(stored, self.expiry_at(position))
        return result

    # DUMP payloads and RDB files

    def rdb_type(self, version: int) -> int:
        if not self.earliest_ms():
            return Hash.rdb_type(self, version)
        return codes.VALKEY_HASH_2 if version >= VALKEY_9 else codes.HASH_METADATA

    def listpack(self) -> bytes:
        """Returns the fields and values, without the expiry times, as a listpack."""
        plain = Hash()
        plain.extend(self.flat_range(0, self.size()))
        return plain.listpack()

    def write_rdb(self, writer: Writer) -> None:
        """Writes the hash in the format that rdb_type() names.

        In Redis's, the earliest expiry comes first, and each field is preceded by (its expiry - the earliest
        + 1), or by 0. In Valkey's, each value is followed by the expiry, or by -1.
        """
        earliest_ms, size, is_valkey = self.earliest_ms(), self.size(), writer.version >= VALKEY_9
        if not earliest_ms:
            Hash.write_rdb(self, writer)
            return
        if not is_valkey:
            writer.int64(earliest_ms)
        writer.length(size)
        for start in range(0, size, BATCH):
            if start:
                handle_signals()
            times = self.expiry_range(start, min(size, start + BATCH))
            flat = self.flat_range(start, start + len(times))
            for index in range(len(times)):
                at_ms = times[index]
                if not is_valkey:
                    writer.length(at_ms - earliest_ms + 1 if at_ms else 0)
                writer.string(flat[2 * index])
                writer.string(flat[2 * index + 1])
                if is_valkey:
                    writer.int64(at_ms or -1)

    @staticmethod
    def from_rdb(source: Source, rdb_type: int, limits: Limits) -> Hash | None:
        """Reads a hash in the format that Starling writes for itself. Returns None for any other."""
        result, start = ExpiringHash(), source.position
        if rdb_type == codes.HASH_METADATA and result.read_with_expiries(source, limits):
            return result
        source.position = start
        return None

    def read_with_expiries(self, source: Source, limits: Limits) -> bool:
        """Returns False if no field has a TTL or a time is out of range."""
        earliest_ms, latest_ms = source.int64(), FIELD_EXPIRY_MAX_MS
        if not 0 < earliest_ms <= latest_ms:
            return False
        size = source.count(3)
        if size > limits.hash_max_listpack_entries:
            self.mark_converted()
        for index in range(size):
            delta = source.length()
            if delta > latest_ms - earliest_ms + 1:
                return False
            field = source.string()
            position = self.store(field, source.string(), limits)
            if self.size() <= index:
                raise CorruptPayload(DUPLICATE_FIELDS)
            if delta:
                self.expire_at(position, earliest_ms + delta - 1)
            if index & 0xFFFF == 0xFFFF:
                handle_signals()
        return self.earliest_ms() > 0


def with_expiries(plain: Hash) -> ExpiringHash:
    """Returns an ExpiringHash with the fields of `plain`, which must not be used afterwards."""
    result, table = ExpiringHash(), plain.table()
    if plain.is_converted():
        result.mark_converted()
    if table is not None:
        Hash().take(plain)  # Its key must not free the table lazily.
        result.adopt(table)
        return result
    flat, elements = plain.flat_range(0, plain.size()), [b"0"]
    for index in range(0, len(flat), 2):
        elements.append(flat[index])
        elements.append(flat[index + 1])
        elements.append(b"0")
    result.extend(elements)
    return result


register_packed_type(ExpiringHash)
