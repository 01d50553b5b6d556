"""The hash type. As in Redis, fields keep their insertion order only while the encoding is listpack."""

from __future__ import annotations

from collections.abc import ItemsView, Iterable, Iterator, Mapping
from itertools import chain
from typing import Self

from starling.cluster.store.key_entry import register_packed_type
from starling.cluster.store.values.field_table import FieldTable
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.sampling import scan_stop
from starling.cluster.store.values.signals import handle_signals
from starling.cluster.store.values.views import BATCH, FieldsView, in_batches
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer
from starling.protocol.resp.builder import ReplyBuilder

SMALL_FIELDS_MAX = 64
SMALL_BYTES_MAX = 8192
"""A hash that exceeds the listpack limits still stays packed, to save memory, while it has at most
SMALL_FIELDS_MAX fields and that number times the size of a written field and value is at most this.
"""

DUPLICATE_FIELDS = "Duplicate hash fields detected"

WALKS_MAX = 8
"""To pick more fields than this from a packed hash, decoding all is faster than walking to each."""


class Hash(Packed):
    """A Redis hash. A small one is packed as alternating fields and values, and a large one is a FieldTable.

    A field's `position` is its position in the buffer or its index in the table. It is valid only until the
    hash changes.
    """

    __slots__ = ()

    @classmethod
    def from_items(
        cls, items: Iterable[tuple[bytes, bytes]], limits: Limits = DEFAULT_LIMITS, *, packed: bool = False
    ) -> Hash:
        """Builds a hash from (field, value) pairs and chooses its OBJECT ENCODING from the content.

        `packed` means that the pairs were loaded from a listpack. As in Redis, only the limit on the number
        of fields then applies, and the limit on their length is ignored.
        """
        result = Hash()
        result.fill(list(chain.from_iterable(dict(items).items())), limits, packed)
        return result

    def fill(self, flat: list[bytes], limits: Limits, packed: bool) -> None:
        """Fills an empty hash with alternating fields, which must be distinct, and values."""
        size, longest = len(flat) // 2, max(map(len, flat), default=0)
        if (
            size > limits.hash_max_listpack_entries
            or (longest > limits.hash_max_listpack_value and not packed)
            or not self.has_space(longest * len(flat))
        ):
            self.mark_converted()
        if not self.is_converted() or (size <= SMALL_FIELDS_MAX and size * longest <= SMALL_BYTES_MAX):
            self.extend(flat)
            return
        table = self._unpack()
        table.reserve(size)
        for index in range(size):
            table.set_value(flat[2 * index], flat[2 * index + 1])

    def copy(self) -> Self:
        """Returns an independent hash with the same content, field TTLs and encoding."""
        result, table = type(self)(), self.table()
        if table is None:
            result.copy_packed(self)
        else:
            duplicate = FieldTable()
            duplicate.copy_from(table)
            result.mark_converted()
            result.adopt(duplicate)
        return result

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports."""
        return "hashtable" if self.is_converted() else "listpack"

    # The packed layout, which ExpiringHash changes

    def _width(self) -> int:
        """Returns the number of elements per field."""
        return 2

    def _position(self, index: int) -> int:
        return self.position_of(2 * index)

    def _append(self, field: bytes, value: bytes) -> int:
        position = self.end()
        self.insert_elements(position, field, value)
        return position

    def _unpack(self) -> FieldTable:
        table, flat = FieldTable(), self.flat_range(0, self.size())
        table.reserve(len(flat) // 2 + 1)
        for index in range(0, len(flat), 2):
            table.set_value(flat[index], flat[index + 1])
        self.adopt(table)
        return table

    # Single fields

    def table(self) -> FieldTable | None:
        """Returns the storage of a large hash, or None while the hash is packed."""
        return self.storage()  # type: ignore[return-value]

    def size(self) -> int:
        table = self.table()
        return self.count() // self._width() if table is None else table.count

    def __len__(self) -> int:
        return self.size()

    def __contains__(self, field: bytes) -> bool:
        return self.locate(field) >= 0

    def locate(self, field: bytes) -> int:
        """Returns a field's position, or -1."""
        table = self.table()
        if table is None:
            return self.find_from(self._position(0), field, self._width())
        return table.find(field)

    def value_at(self, position: int) -> bytes:
        table = self.table()
        return self.element_at(self.next_position(position)) if table is None else table.value_at(position)

    def value_length_at(self, position: int) -> int:
        table = self.table()
        if table is None:
            return self.length_at(self.next_position(position))
        return table.value_length_at(position)

    def expiry_at(self, position: int) -> int:  # noqa: ARG002 - only an ExpiringHash has field TTLs
        """Returns a field's expiry in unix milliseconds, or 0 if it has no TTL."""
        return 0

    def delete_at(self, position: int) -> None:
        table = self.table()
        if table is None:
            self.remove_elements(position, self._width())
        else:
            table.remove_at(position)

    def get(self, field: bytes) -> bytes | None:
        table = self.table()
        if table is None:
            position = self.find_from(self._position(0), field, self._width())
            return None if position < 0 else self.element_at(self.next_position(position))
        position = table.find(field)
        return None if position < 0 else table.value_at(position)

    def store(self, field: bytes, value: bytes, limits: Limits) -> int:
        """Sets a field, keeps its TTL, and returns its position."""
        table = self.table()
        if table is not None:
            return table.set_value(field, value)
        position = self.find_from(self._position(0), field, self._width())
        size, more_bytes = self.count() // self._width() + (position < 0), len(field) + len(value)
        is_converted = self.is_converted()
        if not is_converted and (
            max(len(field), len(value)) > limits.hash_max_listpack_value
            or size > limits.hash_max_listpack_entries
            or not self.has_space(more_bytes)
        ):
            self.mark_converted()
            is_converted = True
        if is_converted and (size > SMALL_FIELDS_MAX or size * more_bytes > SMALL_BYTES_MAX):
            return self._unpack().set_value(field, value)
        if position < 0:
            return self._append(field, value)
        self.set_element(self.next_position(position), value)
        return position

    def set(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> bool:
        """Sets a field and clears its TTL. Returns whether the field is new."""
        size = self.size()
        self.store(field, value, limits)
        return self.size() > size

    def delete(self, field: bytes) -> bool:
        """Deletes a field. Returns whether it existed."""
        position = self.locate(field)
        if position >= 0:
            self.delete_at(position)
        return position >= 0

    def write_value(self, out: ReplyBuilder, field: bytes) -> None:
        """Adds a field's value, or a null, to a reply."""
        table = self.table()
        if table is None:
            position = self.find_from(self._position(0), field, self._width())
        else:
            position = table.find(field)
        if position < 0:
            out.null()
        elif table is None:
            self.write_elements(out, self.next_position(position), 1, 1)
        else:
            table.write_items(out, position, position + 1, with_fields=False)

    # Ranges of fields. The indexes must lie within the hash.

    def field_range(self, start: int, stop: int) -> list[bytes]:
        """Returns the fields with indexes in [start, stop)."""
        table = self.table()
        if table is None:
            return self.elements_from(self._position(start), stop - start, self._width())
        return table.members(start, stop)

    def flat_range(self, start: int, stop: int) -> list[bytes]:
        """Returns the fields with indexes in [start, stop), each followed by its value."""
        table = self.table()
        if table is None:
            found = self.elements_from(self._position(start), (stop - start) * self._width(), 1)
            if self._width() == 3:
                del found[2::3]
            return found
        found = []
        for index in range(start, stop):
            found.append(table.member_at(index))
            found.append(table.value_at(index))
        return found

    def items_at(self, indexes: list[int], with_values: bool) -> list[bytes]:
        """Returns the fields with the given indexes, optionally each followed by its value."""
        table = self.table()
        flat = self.flat_range(0, self.size()) if table is None and len(indexes) > WALKS_MAX else None
        found = []
        for index in indexes:
            if flat is not None:
                found.append(flat[2 * index])
                if with_values:
                    found.append(flat[2 * index + 1])
                continue
            position = self._position(index) if table is None else index
            found.append(self.element_at(position) if table is None else table.member_at(index))
            if with_values:
                found.append(self.value_at(position))
        return found

    def write_range(
        self, out: ReplyBuilder, start: int, stop: int, with_fields: bool, with_values: bool
    ) -> None:
        """Adds the fields with indexes in [start, stop), their values, or both, to a reply."""
        table = self.table()
        if table is None:
            position = self._position(start) if with_fields else self.next_position(self._position(start))
            self.write_elements(out, position, stop - start, self._width(), with_fields + with_values)
        elif with_values:
            table.write_items(out, start, stop, with_fields)
        else:
            table.write_members(out, start, stop)

    def scan_range(self, cursor: int, count: int) -> tuple[int, int]:
        """Returns the indexes (start, stop) that an HSCAN step covers. `start` is the next cursor."""
        size = self.size()
        if size <= SMALL_FIELDS_MAX or not self.is_converted():
            return 0, size
        stop = scan_stop(cursor, size)
        return max(0, stop - count), stop

    # DUMP payloads and RDB files

    def rdb_type(self, version: int) -> int:  # noqa: ARG002 - only the type of an ExpiringHash depends on it
        return codes.HASH if self.is_converted() else codes.HASH_LISTPACK

    def write_rdb(self, writer: Writer) -> None:
        if not self.is_converted():
            writer.string(self.listpack())
            return
        size = self.size()
        writer.length(size)
        for start in range(0, size, BATCH):
            if start:
                handle_signals()
            writer.strings(self.flat_range(start, min(size, start + BATCH)))

    @staticmethod
    def from_rdb(source: Source, rdb_type: int, limits: Limits) -> Hash | None:
        """Reads a hash. Returns None, having read nothing, to leave an unusual one to the general decoder."""
        result, start = Hash(), source.position
        if rdb_type == codes.HASH:
            result.read_fields(source, limits)
        elif not result.read_listpack(source.string(), limits):
            source.position = start
            return None
        return result

    def read_listpack(self, data: bytes, limits: Limits) -> bool:
        if not self.load_listpack(data) or self.count() % 2:
            return False
        size = self.size()
        return size <= limits.hash_max_listpack_entries and len(set(self.field_range(0, size))) == size

    def read_fields(self, source: Source, limits: Limits) -> None:
        size = source.count(2)
        if size <= SMALL_FIELDS_MAX or size <= limits.hash_max_listpack_entries:
            flat = source.strings(2 * size)
            if len(set(flat[::2])) != size:
                raise CorruptPayload(DUPLICATE_FIELDS)
            self.fill(flat, limits, packed=False)
            return
        self.mark_converted()
        table = self._unpack()
        table.reserve(size)
        for index in range(size):
            field = source.string()
            if table.set_value(field, source.string()) != index:
                raise CorruptPayload(DUPLICATE_FIELDS)
            if index & 0xFFFF == 0xFFFF:
                handle_signals()

    # All fields

    @property
    def fields(self) -> Mapping[bytes, bytes]:
        """A mapping of all fields to their values. Callers must not modify it."""
        return self.pairs() if self.table() is None else FieldsView(self)

    def __iter__(self) -> Iterator[bytes]:
        return in_batches(self, self.field_range)

    def flat(self) -> list[bytes]:
        """Returns a flat list of alternating fields and values."""
        return self.flat_range(0, self.size())

    def items(self) -> ItemsView[bytes, bytes]:
        return self.fields.items()

    def pairs(self) -> dict[bytes, bytes]:
        flat = self.flat()
        return dict(zip(flat[::2], flat[1::2], strict=True))


register_packed_type(Hash)
