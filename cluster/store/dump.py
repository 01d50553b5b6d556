"""Converts values to and from DUMP payloads, and databases to and from RDB files."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Any

from starling.cluster.store.frequency import frequency, is_lfu_policy
from starling.cluster.store.key_entry import KeyEntry, expiry_of, value_in
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.large_reads import read_large
from starling.cluster.store.large_writes import is_large, write_large
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.types import Value
from starling.cluster.store.values.views import in_small_batches
from starling.protocol.rdb import codes
from starling.protocol.rdb.decode import has_producers, payload_record
from starling.protocol.rdb.encode import (
    CHUNK_BYTES,
    dump_payload,
    file_chunks,
    payload_version,
    write_database_header,
    write_key,
    write_key_metadata,
)
from starling.protocol.rdb.errors import BytesLeftOver, CorruptFile, CorruptPayload
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import AuxField, FilePart, FunctionLibrary, KeyRecord
from starling.protocol.rdb.packed import AMBIGUOUS_BYTES_MIN, has_ambiguous_size, is_ambiguous
from starling.protocol.rdb.records import (
    PLAIN_BYTES,
    RDB_VERSION,
    HashRecord,
    ListRecord,
    Record,
    SetRecord,
    SortedSetRecord,
    StreamRecord,
)
from starling.protocol.rdb.source import Source, open_payload
from starling.protocol.rdb.streams import stream_kind
from starling.protocol.rdb.versions import VALKEY_9, VALKEY_9_0, has_short_backlens
from starling.protocol.rdb.writer import Writer
from starling.protocol.value_types import DECLARED, KNOWN, DeclaredValue, needed_version

KEYS_PER_STEP = 32

_RECORDS = (HashRecord, ListRecord, SetRecord, SortedSetRecord, StreamRecord)
_STRING = codes.STRING
_HASH_LISTPACK = codes.HASH_LISTPACK
_ZSET_LISTPACK = codes.ZSET_LISTPACK
_CLASSES: dict[int, Any] = {
    **dict.fromkeys((codes.HASH, codes.HASH_LISTPACK), Hash),
    **dict.fromkeys((codes.HASH_METADATA, codes.HASH_LISTPACK_EX, codes.VALKEY_HASH_2), ExpiringHash),
    **dict.fromkeys((codes.SET, codes.SET_INTSET, codes.SET_LISTPACK), Set),
    **dict.fromkeys((codes.ZSET_2, codes.ZSET_LISTPACK), SortedSet),
    **dict.fromkeys((codes.STREAM_LISTPACKS_2, codes.STREAM_LISTPACKS_3), Stream),
    codes.LIST_QUICKLIST_2: List,
}
"""The class that reads each current RDB type directly. Older and rarer types are decoded as records first."""
_READERS = {kind: each.from_rdb for kind, each in _CLASSES.items()}

Uses = Callable[[KeyEntry], tuple[int | None, int | None]]
"""The type of a function that returns a key's (LRU idle seconds, LFU counter) for an RDB file.

Either may be None.
"""


def dump(
    value: Value, *, compress: bool = True, plain_bytes: int = PLAIN_BYTES, version: int = RDB_VERSION
) -> bytes:
    """Returns the DUMP payload of a value. `compress` allows LZF compression, as rdbcompression does.

    A list element of at least `plain_bytes` bytes gets a quicklist node of its own. `version` is the RDB
    version of the reader.
    """
    return payload_of(value, compress, plain_bytes, version)


def payload_of(value: Any, compress: bool, plain_bytes: int, version: int) -> bytes:
    """Like dump(), with positional arguments, which compiled callers pass faster."""
    kind = _direct_type(value, version)
    if kind < 0:
        return dump_payload(_record(value), compress=compress, version=version)
    writer = Writer(compress, version)
    writer.plain_bytes = plain_bytes
    writer.byte(kind)
    _write_value(writer, value, kind)
    return writer.payload(payload_version(kind, version))


def _direct_type(value: Any, version: int) -> int:
    """Returns the RDB type of a value that can be written directly, or -1 if its record must be written."""
    if isinstance(value, (bytes, bytearray)):
        return _STRING
    if type(value) is Stream and value.producers is not None:
        return -1
    kind: int = value.rdb_type(version)
    return -1 if kind in (_HASH_LISTPACK, _ZSET_LISTPACK) and _is_ambiguous_listpack(value) else kind


def _is_ambiguous_listpack(value: Any) -> bool:
    """Whether servers disagree on the listpack of a hash or sorted set (see protocol/rdb/packed.py)."""
    if value.storage() is None:
        return value.packed_bytes() > AMBIGUOUS_BYTES_MIN and is_ambiguous(value.listpack())
    return has_ambiguous_element(value)


def has_ambiguous_element(value: Value) -> bool:
    """Whether a listpack of the value's elements would differ between servers. This visits them all."""
    if isinstance(value, Stream):
        return value.is_ambiguous()
    if isinstance(value, SortedSet):
        return has_ambiguous_size(member for member, _ in value)
    if isinstance(value, Hash):
        return has_ambiguous_size(in_small_batches(value, value.flat_range))
    return isinstance(value, (List, Set)) and has_ambiguous_size(value)


def _record(value: Any) -> Record:
    """Returns the record of a stream, or of a value for which _direct_type() is -1."""
    if isinstance(value, Stream):
        return value.record()
    return HashRecord(value.fields) if isinstance(value, Hash) else SortedSetRecord([*value])


def _write_value(writer: Writer, value: Any, kind: int) -> None:
    if kind == _STRING:
        writer.string(value)
    else:
        value.write_rdb(writer)


def has_field_expiry(value: Value) -> bool:
    """Whether the value is a hash in which a field has a TTL."""
    return isinstance(value, ExpiringHash) and value.earliest_ms() != 0


def value_needs(value: Value, version: int) -> bool:
    """Whether a server with this RDB version needs its own format to load the whole value."""
    if not isinstance(value, Stream):
        return version >= VALKEY_9 and has_field_expiry(value)
    if has_short_backlens(version) and value.is_ambiguous():
        return True
    # Check first, because building the record takes time in proportion to the pending entries.
    is_special = value.producers is not None or any(each.unowned.pending for each in value.groups.values())
    return is_special and stream_kind(value.record(), version) >= codes.STREAM_LISTPACKS_4


def databases_need(databases: Sequence[Keyspace], version: int) -> bool:
    """Whether value_needs() holds for any key. This may visit all keys."""
    if version >= VALKEY_9 and any(database.has_expiring_fields() for database in databases):
        return True
    if version == VALKEY_9_0:
        return False
    slots = (slot for database in databases for slot in database.slots if slot)
    return any(value_needs(entry.value, version) for slot in slots for _, entry in slot.read_items())


def newest_value(databases: Sequence[Keyspace]) -> tuple[int, int, bytes] | None:
    """Returns the highest needed_version() of any value, with the database and key of one that needs it.

    This may visit all keys, but only once a type with its own RDB format has been used.
    """
    highest = max((KNOWN[each.name].rdb_since for each in DECLARED.values() if each.own_format), default=0)
    found = None
    for database in filter(Keyspace.stored_count, databases) if highest else ():
        for slot in filter(None, database.slots):
            for key, entry in slot.read_items():
                version = needed_version(value_in(entry))
                if version and (found is None or version > found[0]):
                    found = version, database.index, key
                    if version == highest:
                        return found
    return found


def restore(
    payload: bytes,
    limits: Limits = DEFAULT_LIMITS,
    checksum: bool = True,
    repairs: bool = False,
    relaxed: bool = False,
) -> Value:
    """Returns the value that a DUMP payload encodes.

    Raises BadFooter for a wrong version or checksum, and another CorruptPayload for invalid content.
    `repairs` accepts a damaged stream if all its entries can be kept, as loading a file does. That is for
    data which another node already holds. `relaxed` accepts unknown RDB versions.
    """
    source = open_payload(payload, checksum, relaxed)
    kind = source.byte()
    if kind == _STRING:
        return source.string()
    value: Value | None = _read_directly(limits, source, kind)
    if value is None or (type(value) is Stream and has_producers(source)):
        source.position = 0
        record = payload_record(source)
        if isinstance(record, StreamRecord) and record.was_damaged and not repairs:
            raise CorruptPayload("Stream IDs out of order")
        return _value(record, limits)
    if not len(value) and type(value) is not Stream:
        raise CorruptPayload("empty collection")
    return value


def _read_directly(limits: Limits, source: Source, kind: int) -> Any:
    """Reads a collection without building its record. Returns None, having read nothing, if it cannot."""
    # Redis and Valkey use the numbers from 22 on for different types.
    if kind >= codes.VALKEY_HASH_2 and (kind == codes.VALKEY_HASH_2) != (source.version >= VALKEY_9):
        return None
    reader = _READERS.get(kind)
    return None if reader is None else reader(source, kind, limits)


def snapshot(
    databases: Iterable[Keyspace],
    aux: Mapping[bytes, bytes],
    libraries: Sequence[bytes] = (),
    *,
    uses: Uses | None = None,
    compress: bool = True,
    checksum: bool = True,
    version: int = RDB_VERSION,
    count: Callable[[int], None] = lambda _: None,
) -> Iterator[bytes]:
    """Yields the databases as an RDB file, in chunks of 64 kB plus at most one small value or element.

    `libraries` is the source code of the function libraries. `compress` and `checksum` are rdbcompression and
    rdbchecksum. `count` is called periodically with the number of keys written since its last call. The
    databases must not change during the iteration.
    """
    writer = Writer(compress, version)
    steps = _write_databases(writer, databases, uses, count)
    return file_chunks(writer, steps, aux, libraries, checksum=checksum)


def eviction_metadata_getter(policy: str, now_ms: int, lfu_decay_minutes: int) -> Uses | None:
    """Returns a function that gives a key's (idle seconds, LFU counter) for an RDB file.

    Returns None if the maxmemory-policy `policy` is not LRU, LRM or LFU.
    """
    if is_lfu_policy(policy):
        return lambda entry: (None, frequency(entry, now_ms, lfu_decay_minutes))
    if policy.endswith(("-lru", "-lrm")):
        return lambda entry: (max(0, now_ms - entry.access_ms) // 1000, None)
    return None


class Loader:
    """Loads an RDB file into databases incrementally.

    Call feed() with each chunk and then iterate steps(). Call end() after the last chunk. `is_done` becomes
    True once the file has ended correctly. `libraries` collects the source code of the file's function
    libraries. `checksum` is the rdbchecksum setting, and `relaxed` accepts unknown RDB versions.

    Keys that expire before `alive_at_ms` (unix time) are skipped, and appended to `expired` as (database
    index, key). A replica passes 0, because it must keep expired keys until its primary sends DEL. The
    same goes for the keys of slots that an atomic slot migration was still importing.

    A loaded key replaces an existing key of the same name. But if the databases started empty, the file must
    contain that key twice, and it is rejected as corrupt.
    """

    def __init__(
        self,
        databases: Sequence[Keyspace],
        expired: list[tuple[int, bytes]],
        *,
        limits: Limits = DEFAULT_LIMITS,
        alive_at_ms: int = 0,
        checksum: bool = True,
        relaxed: bool = False,
    ) -> None:
        self.aux: dict[bytes, bytes] = {}
        self.libraries: list[bytes] = []
        self.keys_loaded = 0
        self._expired = expired
        self._databases = databases
        self._limits = limits
        self._alive_at_ms = alive_at_ms
        self._started_empty = not any(map(Keyspace.stored_count, databases))
        self._reader = FileReader(
            len(databases),
            checksum=checksum,
            relaxed=relaxed,
            keeps_importing=not alive_at_ms,
            read_value=partial(_read_directly, limits),
            read_large=partial(read_large, limits),
        )
        self.feed = self._reader.feed
        self.end = self._reader.end
        self.rest = self._reader.rest

    @property
    def is_done(self) -> bool:
        return self._reader.is_done

    @property
    def offset(self) -> int:
        """The number of bytes of the file that have been parsed."""
        return self._reader.offset

    @property
    def version(self) -> int:
        """The RDB version of the file."""
        return self._reader.version

    def warnings(self) -> list[str]:
        """Returns a log message for each part of the file that was skipped."""
        reader = self._reader
        found = [
            f"Skipped module data of type {name} that belongs to no key." for name in reader.skipped_modules
        ]
        if reader.importing_slots and self._alive_at_ms:
            found.append(
                f"Skipped the keys of {len(reader.importing_slots)} slots whose import was unfinished."
            )
        return found

    def check_end(self) -> None:
        """Raises BytesLeftOver if more bytes were fed after the end of the file."""
        if self.rest():
            raise BytesLeftOver(self.offset)

    def steps(self) -> Iterator[None]:
        """Loads the data fed so far, yielding after every KEYS_PER_STEP keys and once more at the end.

        The final yield lets other work run even if a chunk holds only a few large keys. Raises CorruptFile
        for invalid data. The databases then hold part of the file, and the caller must clear them.
        """
        parts = self._reader.parts()
        while self._load_some(parts):
            yield
        yield

    def _load_some(self, parts: Iterator[FilePart]) -> bool:
        """Loads up to KEYS_PER_STEP parts, and returns whether there may be more."""
        left = KEYS_PER_STEP
        for part in parts:
            if type(part) is KeyRecord:
                self._put(part)
            elif isinstance(part, AuxField):
                self.aux[part.name] = part.value
            elif isinstance(part, FunctionLibrary):
                self.libraries.append(part.code)
            left -= 1
            if not left:
                return True
        return False

    def _put(self, part: KeyRecord) -> None:
        if 0 < part.expire_ms < self._alive_at_ms:
            self._expired.append((part.database, part.key))
            return
        database, key, record = self._databases[part.database], part.key, part.record
        if type(record) is bytes:
            is_new = database.load(key, record, part.expire_ms)
        else:
            value = _value(record, self._limits) if isinstance(record, _RECORDS) else record
            is_new = database.load(key, value, part.expire_ms)
            if type(value) is ExpiringHash:
                database.track_field_expiry(key, value, is_new=True)
        if not is_new and self._started_empty:
            printable = key[:128].decode(errors="replace")
            raise CorruptFile(self.offset, f"RDB has duplicated key '{printable}' in DB {part.database}")
        if part.idle_s is not None:
            database.set_access(key, database.clock.monotonic_ms() - part.idle_s * 1000)
        if part.frequency is not None:
            database.set_frequency(key, part.frequency)
        self.keys_loaded += 1


def _write_databases(
    writer: Writer, databases: Iterable[Keyspace], uses: Uses | None, count: Callable[[int], None]
) -> Iterator[None]:
    """Writes all keys, and yields whenever a chunk is full.

    Expired keys that are still stored are included, because their DEL has not been propagated yet.
    """
    for database in databases:
        if keys := database.stored_count():
            write_database_header(writer, database.index, keys, len(database.expiry))
        for slot in filter(None, database.slots) if keys else ():
            for key, entry in slot.read_items():
                steps = _write_entry(writer, key, entry, uses)
                if steps is not None:
                    for _ in chain(steps, (None,)):
                        if len(writer.out) >= CHUNK_BYTES:
                            yield
            count(len(slot))


def _write_entry(writer: Writer, key: bytes, entry: KeyEntry, uses: Uses | None) -> Iterable[None] | None:
    """Starts writing a key, and returns the remaining steps, or None if it is done and fits the chunk."""
    value = value_in(entry)
    idle_s, counter = (None, None) if uses is None else uses(entry)
    kind = _direct_type(value, writer.version)
    in_steps = is_large(value)
    if kind < 0 or (in_steps and type(value) is Stream):
        return write_key(writer, KeyRecord(0, key, _record(value), expiry_of(entry), idle_s, counter))
    write_key_metadata(writer, expiry_of(entry), idle_s, counter)
    writer.byte(kind)
    writer.string(key)
    if in_steps:
        return write_large(writer, value, kind)
    _write_value(writer, value, kind)
    return () if len(writer.out) >= CHUNK_BYTES else None


def _value(record: Record, limits: Limits) -> Value:
    """Builds a value from its RDB record, choosing the encoding from the content as Redis does on loading.

    A collection that was saved as a listpack stays one unless it has too many elements.
    """
    match record:
        case bytes():
            return record
        case HashRecord(fields, encoding, expiries):
            result = Hash.from_items(fields.items(), limits, packed=encoding != "hashtable")
            return ExpiringHash.of(result, expiries) if expiries else result
        case ListRecord(items=items):
            return List.from_items(items)
        case SetRecord(members):
            return Set.from_items(members, limits)
        case SortedSetRecord(members, encoding):
            return SortedSet.from_items(members, limits, packed=encoding == "listpack")
        case StreamRecord():
            return Stream.from_record(record)
        case DeclaredValue():
            return record
