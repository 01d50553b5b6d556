"""Parses an RDB file incrementally, as it arrives from disk or from a primary.

Only the latest chunk and the current incomplete value, or element of a large value, are buffered. Lengths are
checked against the input before anything is allocated, so corrupt input takes memory in line with its size.

Source: https://github.com/sripathikrishnan/redis-rdb-tools/wiki/Redis-RDB-Dump-File-Format
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from struct import Struct
from typing import Any, Final

from starling.protocol.checksum import crc64
from starling.protocol.keyslot import SLOTS, key_slot
from starling.protocol.rdb import codes, foreign, producers, versions
from starling.protocol.rdb.decode import is_empty, read_record
from starling.protocol.rdb.errors import (
    CorruptFile,
    CorruptPayload,
    UnexpectedEnd,
    UnsupportedFile,
    UnsupportedKey,
    UnsupportedPayload,
)
from starling.protocol.rdb.file_records import AuxField, FilePart, FunctionLibrary, KeyRecord
from starling.protocol.rdb.own_formats import read_own
from starling.protocol.rdb.partial_reads import Reading, can_be_large, skip_large
from starling.protocol.rdb.records import StreamRecord
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.streams import attach_producers
from starling.protocol.rdb.templates import Templates, read_template
from starling.protocol.value_types import declared_type, own_format

BUFFERED_BYTES_MAX = 500_000
"""A value that is still incomplete after this many bytes is read as it arrives, which is slower."""

_U64: Final = Struct("<Q")
_CHECKSUM_SINCE: Final = 5
_STRING, _EXPIRE_MS, _IDLE, _FREQUENCY = codes.STRING, codes.EXPIRE_MS, codes.IDLE, codes.FREQUENCY
_LAST_COMMON = codes.STREAM_LISTPACKS_3
"""C constants in the compiled build."""
_MODULES_MAX: Final = 64
_MIGRATION_FIELD: Final = b"cluster-asm-task"
"""Redis 8 describes an atomic slot migration as `id:source:target:operation:state:slot ranges`."""
_RUNNING_IMPORT: Final = re.compile(rb"(?:[^:]*:){3}import:(?!completed|failed|cancel)[^:]*:([^:]*)")
_RANGE: Final = re.compile(rb"(\d{1,9})-(\d{1,9})")


class FileReader:
    """An incremental RDB parser. Call feed() and then parts() for each chunk, and end() after the last.

    `is_done` becomes True once the file has ended correctly, and rest() returns any bytes after it. With
    `checksum` False the final CRC is not verified, as with `rdbchecksum no`. `version` is the RDB version,
    or 0 before the header has arrived. `database` is the index of the currently selected database.
    `pending_producers` is the idempotency state of the stream that comes next, if any (see producers.py).
    `templates` has the hash templates so far. `relaxed` accepts unknown versions.

    A key whose type Starling cannot hold raises UnsupportedKey. If `on_unsupported` is given, it receives
    that error instead, and the key is skipped if its layout is known. Module data that belongs to no key is
    always skipped, and `skipped_modules` collects its type names. Declared types have no use for theirs.
    `on_module_string` receives each string of that data with the type name, possibly more than once.

    `importing_slots` lists the slots that an atomic slot migration was still importing. The keys in them are
    incomplete copies of another shard's keys, and are skipped unless `keeps_importing` is set.

    With `skips_values`, no keys are yielded. That is a fast way to find out whether a file is supported.

    `read_value(source, type)` may read a value in a form of its own, which then takes the place of the key's
    record. It returns None, without reading anything, for a type that it leaves to this class.
    `read_large(source, type, pending_producers)` reads a large value as it arrives (see partial_reads.py). It
    returns None for an empty collection.
    """

    def __init__(
        self,
        databases: int = 2**31,
        *,
        checksum: bool = True,
        relaxed: bool = False,
        on_unsupported: Callable[[UnsupportedKey], None] | None = None,
        on_module_string: Callable[[str, bytes], None] | None = None,
        keeps_importing: bool = False,
        skips_values: bool = False,
        read_value: Callable[[Source, int], Any] | None = None,
        read_large: Callable[[Source, int, bytes], Reading[Any]] | None = None,
    ) -> None:
        self.is_done = self.has_checksum = False
        self.version = 0
        self.skipped_modules: list[str] = []
        self.importing_slots: set[int] = set()
        self.templates: Templates = {}
        self._on_unsupported = on_unsupported
        self._on_module_string = on_module_string
        self._keeps_importing = keeps_importing
        self._skips_values = skips_values
        self._read_value = read_value
        self._read_large = _skip_large if skips_values else read_large
        self._large: tuple[KeyRecord, Reading[Any]] | None = None
        self._is_next_large = False
        self._checksum = checksum
        self._relaxed = relaxed
        self._databases = databases
        self.database = 0
        self._source = Source(b"", 0, 0)
        self._base = 0
        self.pending_producers = b""
        self._crc = 0
        self._mark = 0
        self._chunks: list[bytes] = []
        self._unjoined_bytes = 0
        self._wanted_bytes = 0
        self._is_last = False

    @property
    def offset(self) -> int:
        """The file offset at which the next record, or the rest of a large value, starts."""
        return self._base + self._source.position

    def feed(self, data: bytes) -> None:
        """Appends the next chunk of the file."""
        self._chunks.append(data)
        self._unjoined_bytes += len(data)

    def end(self) -> None:
        """Declares the end of the input, which makes an incomplete record an error."""
        self._is_last = True

    def rest(self) -> bytes:
        """Returns the bytes that are not parsed yet. Once the file has ended, they are what follows it."""
        self._join()
        return self._source.data[self._source.position :]

    def parts(self) -> Iterator[FilePart]:
        """Yields each key, auxiliary field and function library that has fully arrived. Raises
        CorruptFile, or its subclass UnsupportedFile if the file is not damaged.
        """
        if self.is_done or (self._unjoined_bytes < self._wanted_bytes and not self._is_last):
            return
        self._join()
        source, start = self._source, self._source.position
        try:
            if not self.version:
                self._read_version(source)
            while not self.is_done:
                start = source.position
                part = self._next(source) if self._large is None else self._continue_large()
                self._is_next_large = False
                if part is not None and not (self.importing_slots and self._is_importing(part)):
                    yield part
        except UnexpectedEnd as short:
            # feed() and end() may have been called while this generator was suspended.
            if self._is_last and not self._chunks:
                raise CorruptFile(self._base + self._mark, str(short)) from None
            if self._large is None:
                source.position = start
            # Retry an incomplete value only when its buffered size has doubled, which keeps parsing linear.
            self._wanted_bytes = source.end - source.position
            self._is_next_large = self._read_large is not None and self._wanted_bytes > BUFFERED_BYTES_MAX
        except UnsupportedPayload as refusal:
            raise UnsupportedFile(self._base + self._mark, str(refusal)) from None
        except CorruptPayload as corruption:
            raise CorruptFile(self._base + self._mark, str(corruption)) from None

    def _can_be_large(self, source: Source, kind: int) -> bool:
        if kind == codes.MODULE_2:
            return not self._skips_values and not foreign.is_foreign_key(source, kind)
        return can_be_large(kind, self.version) or own_format(kind, self.version) is not None

    def _start_large(self, kind: int, part: KeyRecord) -> None:
        assert self._read_large is not None
        self._large = part, self._read_large(self._source, kind, self.pending_producers)
        self.pending_producers = b""

    def _continue_large(self) -> KeyRecord | None:
        """Reads what has arrived of a large value. Raises UnexpectedEnd if that is not all."""
        assert self._large is not None
        part, reading = self._large
        try:
            next(reading)
        except StopIteration as end:
            self._large, part.record = None, end.value
            return None if end.value is None else part
        raise UnexpectedEnd

    def _is_importing(self, part: FilePart) -> bool:
        if self._keeps_importing or not isinstance(part, KeyRecord):
            return False
        return key_slot(part.key) in self.importing_slots

    def _join(self) -> None:
        if not self._chunks:
            return
        source = self._source
        used = source.position
        if used and self._checksum and not self.is_done:
            self._crc = crc64(source.data[:used], self._crc)
        self._base += used
        self._mark -= used
        data = b"".join((source.data[used:], *self._chunks))
        self._chunks.clear()
        self._unjoined_bytes = self._wanted_bytes = 0
        source.data, source.position, source.end = data, 0, len(data)

    def _read_version(self, source: Source) -> None:
        start = source.data[: versions.HEADER_BYTES]
        if len(start) < versions.HEADER_BYTES and versions.may_be_header(start) and not self._is_last:
            raise UnexpectedEnd
        if len(start) == versions.HEADER_BYTES and versions.may_be_header(start):
            self._mark = len(start.rstrip(b"0123456789"))
        self.version = source.version = versions.parse_header(start, relaxed=self._relaxed)
        source.position = versions.HEADER_BYTES

    def _next(self, source: Source) -> FilePart | None:
        """Parses one key with its TTL and LRU/LFU data, or one other RDB opcode, and returns the record.

        Returns None for an empty collection, and for an opcode that has no record, such as SELECTDB or EOF.
        """
        expire_ms, idle_s, frequency = 0, None, None
        metadata = ""
        while True:
            self._mark = source.position
            code = source.byte()
            if self._is_next_large and not metadata and self._can_be_large(source, code):
                self._start_large(code, self._key(source.string(), None, expire_ms, idle_s, frequency))
                return None
            if code == _STRING and not metadata and not self._skips_values:
                key = source.string()
                return self._key(key, source.string(), expire_ms, idle_s, frequency)
            if code == _EXPIRE_MS:
                expire_ms = source.int64()
            elif code == _IDLE:
                idle_s = source.length()
            elif code == _FREQUENCY:
                frequency = source.byte()
            elif code == codes.EXPIRE_S:
                expire_ms = int.from_bytes(source.take(4), "little", signed=True) * 1000
            elif code == codes.KEY_META and versions.REDIS_8_6 <= self.version < versions.VALKEY_9:
                metadata = foreign.skip_key_metadata(source)
            elif code in _NO_VALUES:
                return self._other(code, source)
            elif code in codes.ENTERPRISE_HINTS:
                source.length()
            elif code > _LAST_COMMON and foreign.new_type_name(code, self.version):
                raise self._unknown(source, code)
            elif metadata or (code == codes.MODULE_2 and foreign.is_foreign_key(source, code)):
                self._refuse(source, code, metadata)
                return None
            elif self._skips_values:
                source.skip_string()
                _skip_value(source, code, self.templates)
                return None
            else:
                key, record = source.string(), self._value(source, code)
                if record is None:
                    return None
                return self._key(key, record, expire_ms, idle_s, frequency)

    def _key(
        self, key: bytes, record: Any, expire_ms: int, idle_s: int | None, frequency: int | None
    ) -> KeyRecord:
        """Builds a KeyRecord without its constructor, which is a Python call in the compiled build."""
        part = KeyRecord.__new__(KeyRecord)
        part.database, part.key, part.record = self.database, key, record
        part.expire_ms, part.idle_s, part.frequency = expire_ms, idle_s, frequency
        return part

    def _value(self, source: Source, kind: int) -> Any:
        """Reads a value. Returns None for an empty collection."""
        if self._read_value is not None and not self.pending_producers:
            value = self._read_value(source, kind)
            if value is not None:
                return value if len(value) or kind in codes.STREAMS else None
        record = read_record(source, kind, self.templates)
        if self.pending_producers and isinstance(record, StreamRecord):
            attach_producers(record, self.pending_producers)
        self.pending_producers = b""
        return None if is_empty(record) else record

    def _refuse(self, source: Source, kind: int, metadata: str) -> None:
        """Reports a key that Starling cannot hold, because of its type or of the module `metadata` on it."""
        is_foreign = foreign.is_foreign_key(source, kind)
        key, name = source.string(), metadata
        if is_foreign:
            name = foreign.skip_value(source, kind)
        else:
            _skip_value(source, kind, self.templates)
        refusal = UnsupportedKey(self._base + self._mark, self.database, key, name)
        if self._on_unsupported is None:
            raise refusal
        self._on_unsupported(refusal)

    def _unknown(self, source: Source, code: int) -> Exception:
        """Returns the error for a type or opcode that cannot be skipped, because its layout is unknown."""
        if code < codes.OPCODE_MIN:
            name = foreign.new_type_name(code, self.version)
            return UnsupportedKey(self._base + self._mark, self.database, source.string(), name)
        if versions.is_known(self.version):
            return CorruptPayload(f"unknown opcode {code}")
        return UnsupportedPayload(f"Unsupported: opcode {code} of RDB version {self.version}")

    def _other(self, code: int, source: Source) -> FilePart | None:
        match code:
            case codes.SELECT:
                database = source.length()
                if database >= self._databases:
                    raise UnsupportedPayload(
                        f"created by a server with more than {self._databases} databases"
                    )
                self.database = database
            case codes.AUX:
                field = AuxField(source.string(), source.string())
                if field.name == _MIGRATION_FIELD:
                    self._note_migration(field.value)
                if field.name != producers.AUX_FIELD:
                    return field
                self.pending_producers = field.value
            case codes.FUNCTION_2:
                return FunctionLibrary(offset=self._base + source.position - 1, code=source.string())
            case codes.RESIZE:
                source.length()
                source.length()
            case codes.EOF:
                self._end(source)
            case codes.SLOT_INFO:
                for _ in range(3):  # the slot, its number of keys, and of keys with a TTL
                    source.length()
            case codes.VALKEY_SLOT_IMPORT if self.version >= versions.VALKEY_9:
                self._read_slot_import(source)
            case codes.HASH_TEMPLATE if versions.has_templates(self.version):
                read_template(source, self.templates)
            case codes.MODULE_AUX:
                name = foreign.skip_module_aux(source, self._on_module_string)
                is_new = name not in self.skipped_modules and declared_type(name) is None
                if is_new and len(self.skipped_modules) < _MODULES_MAX:
                    self.skipped_modules.append(name)
            case codes.FUNCTION_PRE_GA:
                raise UnsupportedPayload("Unsupported: pre-release functions")
            case _:
                raise self._unknown(source, code)
        return None

    def _read_slot_import(self, source: Source) -> None:
        source.string()  # the name of the migration job
        self._add_importing([(source.length(), source.length()) for _ in range(source.count(2))])

    def _note_migration(self, task: bytes) -> None:
        if found := _RUNNING_IMPORT.fullmatch(task):
            self._add_importing([(int(first), int(last)) for first, last in _RANGE.findall(found[1])])

    def _add_importing(self, ranges: list[tuple[int, int]]) -> None:
        is_valid = all(first <= last < SLOTS for first, last in ranges)
        if not is_valid or sum(last - first + 1 for first, last in ranges) > SLOTS:
            raise CorruptPayload("invalid slot range in a slot import")
        for first, last in ranges:
            self.importing_slots.update(range(first, last + 1))

    def _end(self, source: Source) -> None:
        if self.version >= _CHECKSUM_SINCE:
            self._mark = source.position
            seen = crc64(source.data[: source.position], self._crc)
            stored = _U64.unpack(source.take(8))[0]
            self.has_checksum = stored != 0
            if self._checksum and stored and stored != seen:
                raise CorruptPayload("Wrong RDB checksum")
        self.is_done = True


def _skip_large(source: Source, kind: int, _producers: bytes) -> Reading[None]:
    if own := own_format(kind, source.version):
        yield from read_own(source, own, keeps=False)
    else:
        yield from skip_large(source, kind)


def _skip_value(source: Source, kind: int, templates: Templates) -> None:
    """Skips a value. The common types are not decoded."""
    if kind in _ONE_STRING:
        source.skip_string()
    elif kind in (codes.SET, codes.HASH):
        for _ in range(source.length() * (2 if kind == codes.HASH else 1)):
            source.skip_string()
    elif kind == codes.ZSET_2:
        for _ in range(source.length()):
            source.skip_string()
            source.take(8)
    elif kind == codes.LIST_QUICKLIST_2:
        for _ in range(source.length()):
            source.length()
            source.skip_string()
    elif kind == codes.MODULE_2:
        foreign.skip_value(source, kind)
    else:
        read_record(source, kind, templates)


_ONE_STRING: Final = frozenset(
    (codes.STRING, codes.SET_INTSET, codes.SET_LISTPACK, codes.HASH_LISTPACK, codes.ZSET_LISTPACK)
)
_NO_VALUES: Final = frozenset(
    (
        codes.SELECT,
        codes.AUX,
        codes.FUNCTION_2,
        codes.RESIZE,
        codes.EOF,
        codes.MODULE_AUX,
        codes.FUNCTION_PRE_GA,
        codes.SLOT_INFO,
        codes.HASH_TEMPLATE,
        codes.VALKEY_SLOT_IMPORT,
    )
)
