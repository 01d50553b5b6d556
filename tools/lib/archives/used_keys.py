"""Splits a snapshot, so that a temporary node loads and saves only the keys that later writes use."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Set
from contextlib import suppress
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Final

from starling.protocol.rdb import codes, foreign, versions
from starling.protocol.rdb.errors import CorruptFile, UnexpectedEnd, UnsupportedKey
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.footer import CHECKSUM_BYTES
from starling.protocol.rdb.own_formats import read_own
from starling.protocol.rdb.partial_reads import Reading, arrived, can_be_large, skip_large
from starling.protocol.rdb.source import Source
from starling.protocol.search_definitions import DEFINE
from starling.protocol.value_types import own_format
from starling.tools.lib.archives.points import ShardPoint
from starling.tools.lib.archives.writes import StreamParser, only_key, spec_of, uses_links
from starling.tools.lib.bulk.reading.large_key import LargeKey, encode_length
from starling.tools.lib.bulk.reading.rdb_file import Part, RdbFile, UnreadableFileError
from starling.tools.lib.files.temporary import temporary_space

_KEYS_MAX = 1_000_000
_READ_BYTES = 64 << 10
_WITHOUT_KEYS = (b"FUNCTION", DEFINE)
_PACKED = frozenset((codes.SET_INTSET, codes.SET_LISTPACK, codes.HASH_LISTPACK, codes.ZSET_LISTPACK))
_SKIPPED = b"-"
_KEYS: Final = KeyRecord, LargeKey, UnsupportedKey


def used_keys(shard: ShardPoint, stream: Path) -> set[bytes] | None:
    """Returns the names of the keys that a stream reads or writes, in any database. Raises AdminError.

    Returns None if they are too many, or if a command may use keys that it does not name, as a flush does.
    """
    names: set[bytes] = set()
    with suppress(LookupError):  # The node reports a malformed command.
        for found in StreamParser(shard, with_moves=True).parse_file(stream, shard, shard.read_ms):
            for _, _, argv in chain.from_iterable(found.writes):
                if uses_links(argv[0]):
                    return None
                if position := only_key(argv[0]):
                    names.add(argv[position])
                elif argv[0] not in _WITHOUT_KEYS:
                    # BY and GET read keys by a pattern.
                    if argv[0] == b"SORT" or not (spec := spec_of(argv)) or not (keys := spec.keys(argv)):
                        return None
                    names.update(keys)
            if len(names) > _KEYS_MAX:
                return None
        return names
    return None


def extract(snapshot: Path, names: Set[bytes], path: Path) -> None:
    """Writes an RDB file with the snapshot's metadata and the named keys. Raises AdminError.

    It copies their bytes, so that the node gets the same encodings as from the snapshot.
    """
    with snapshot.open("rb") as source, temporary_space("the restore point"), path.open("wb") as file:
        file.write(source.read(versions.HEADER_BYTES))
        for database, start, end in _ranges(snapshot, names):
            if database is not None:
                file.write(bytes((codes.SELECT,)) + encode_length(database))
            source.seek(start)
            for at in range(start, end, _READ_BYTES):
                file.write(source.read(min(_READ_BYTES, end - at)))
        file.write(bytes((codes.EOF,)) + bytes(CHECKSUM_BYTES))  # Patched.check() covers the copied bytes.


def _ranges(snapshot: Path, names: Set[bytes]) -> Iterator[tuple[int | None, int, int]]:
    """Yields the database of each record to copy, if it is a key, and its offsets."""
    reader = FileReader(checksum=False, read_value=_skip_value, read_large=_skip_large)
    end = versions.HEADER_BYTES
    with snapshot.open("rb") as file:
        while not reader.is_done:
            if chunk := file.read(_READ_BYTES):
                reader.feed(chunk)
            else:
                reader.end()
            try:
                for part in reader.parts():
                    start, end = end, reader.offset
                    if type(part) is not KeyRecord:
                        yield None, start, end
                    elif part.key in names:
                        yield part.database, start, end
            except CorruptFile as error:
                raise UnreadableFileError(snapshot, f"damaged near offset {end}: {error.reason}") from error


def _skip_value(source: Source, kind: int) -> bytes | None:
    """Decoding the collections would take longer than a node needs to load them."""
    if kind in _PACKED:
        source.skip_string()
    elif not can_be_large(kind, source.version):
        return None
    else:
        for _ in skip_large(source, kind):
            raise UnexpectedEnd
    return _SKIPPED


def _skip_large(source: Source, kind: int, _producers: bytes) -> Reading[bytes]:
    if kind == codes.MODULE_2:
        yield from arrived(source, partial(foreign.skip_value, kind=kind))
    elif own := own_format(kind, source.version):
        yield from read_own(source, own, keeps=False)
    else:
        yield from skip_large(source, kind)
    return _SKIPPED


class Patched(RdbFile):
    """A snapshot whose metadata, libraries and keys with these `names` come from the file `patch` instead."""

    def __init__(self, path: Path, patch: RdbFile, names: Set[bytes]) -> None:
        super().__init__(path)
        self._patch = patch
        self._names = names

    def check(self, on_chunk: Callable[[bytes], None] = lambda _: None) -> None:
        super().check(on_chunk)
        self._patch.check()

    def parts(self) -> Iterator[Part]:
        yield from self._patch.parts()
        names = self._names
        for part in super().parts():
            if isinstance(part, _KEYS) and part.key not in names:
                yield part
