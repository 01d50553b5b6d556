"""One version of the shared state: a map from a kind and a name to an opaque value, and its encoding."""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from functools import cached_property
from typing import Final, NamedTuple, TypeAlias

from starling.protocol.gossip.autopilot_state import NO_STAMP, Stamp
from starling.protocol.gossip.fields import BYTES, OPTIONAL_ID, U64, VERSION, Reader, many, record
from starling.protocol.values import value

SIZE_MAX: Final = 4 << 20
"""The limit on the encoded size of the entries that have a value."""
TOMBSTONE_BYTES_MAX: Final = 256 << 10
"""Beyond this size the oldest tombstones are dropped, so that short-lived users cannot fill the state."""
REQUESTS_MAX: Final = 256
TOO_LARGE: Final = f"ERR The shared users, settings and functions would exceed {SIZE_MAX >> 20} MB"

_ENTRY: Final = struct.Struct(">BQ?II")
"""The kind, the version, whether there is a value, and the lengths of the name and value that follow."""


class Kind(IntEnum):
    """What an entry describes. Entries of a later release's kinds are kept and passed on."""

    DIRECTIVE = 0
    USER = 1
    LIBRARY = 2
    INTERNAL = 3


class Entry(NamedTuple):
    """A value, or None for the tombstone of a deleted one, and the version that wrote it."""

    value: bytes | None
    version: int


class Edit(NamedTuple):
    """Sets or deletes a value, provided that its entry has the version `expected`, which is 0 for none."""

    kind: int
    name: bytes
    value: bytes | None
    expected: int


Key: TypeAlias = tuple[int, bytes]
_ABSENT: Final = Entry(None, 0)


@value
class Header:
    """The `salt` keeps the digest from confirming a guessed password. `requests` has the ids of the latest
    changes, by which any coordinator recognizes a repeated request.
    """

    cluster_id: str = ""
    term: int = 0
    version: int = 0
    salt: bytes = b""
    requests: tuple[int, ...] = ()


_HEADER: Final = record(
    Header,
    {
        "cluster_id": OPTIONAL_ID,
        "term": VERSION,
        "version": VERSION,
        "salt": BYTES,
        "requests": many(U64, REQUESTS_MAX),
    },
)


@dataclass(frozen=True, eq=False)
class Content:
    header: Header
    entries: Mapping[Key, Entry] = field(repr=False)

    @property
    def version(self) -> int:
        return self.header.version

    @cached_property
    def encoded(self) -> bytes:
        return self.changes_since(0)

    @cached_property
    def stamp(self) -> Stamp:
        if not self.version:
            return NO_STAMP
        digest = hashlib.sha256(self.encoded).digest()
        return Stamp(self.header.term, self.version, int.from_bytes(digest[:8], "big"))

    @cached_property
    def size_bytes(self) -> int:
        """The size that counts toward SIZE_MAX."""
        return sum(_size(name, entry.value) for (_, name), entry in self.entries.items())

    def get(self, kind: int, name: bytes) -> Entry:
        """Returns an entry. One that was never written has no value and version 0."""
        return self.entries.get((kind, name), _ABSENT)

    def edit(self, kind: int, name: bytes, new: bytes | None) -> Edit:
        """Returns an edit that succeeds only while the entry is as in this version."""
        return Edit(kind, name, new, self.get(kind, name).version)

    def admits(self, edits: Iterable[Edit]) -> bool:
        return all(self.get(each.kind, each.name).version == each.expected for each in edits)

    def growth_bytes(self, edits: Iterable[Edit]) -> int:
        final = {(each.kind, each.name): each.value for each in edits}
        return sum(_size(key[1], new) - _size(key[1], self.get(*key).value) for key, new in final.items())

    def changes_since(self, version: int) -> bytes:
        """Encodes the header and the entries that were written after `version`."""
        out = bytearray()
        _HEADER.write(out, self.header)
        written = sorted(key + entry for key, entry in self.entries.items() if entry.version > version)
        return bytes(out) + encode_edits(written)

    def with_changes(self, data: bytes) -> Content:
        """Adds the result of a later version's changes_since(). Raises MalformedFrame."""
        reader = Reader(data)
        header = _HEADER.read(reader)
        return self._merged(header, {each[:2]: Entry(*each[2:]) for each in decode_edits(reader)})

    def with_edits(self, header: Header, edits: Iterable[Edit]) -> Content:
        return self._merged(header, {each[:2]: Entry(each.value, header.version) for each in edits})

    def _merged(self, header: Header, written: Mapping[Key, Entry]) -> Content:
        entries, kept_bytes = {**self.entries, **written}, 0
        for _, key in sorted((-entry.version, key) for key, entry in entries.items() if entry.value is None):
            kept_bytes += _size(key[1], b"")
            if kept_bytes > TOMBSTONE_BYTES_MAX:
                del entries[key]
        return Content(header, entries)


EMPTY: Final = Content(Header(), {})


def encode_edits(edits: Iterable[tuple[int, bytes, bytes | None, int]]) -> bytes:
    return b"".join(
        _ENTRY.pack(kind, version, new is not None, len(name), len(new or b"")) + name + (new or b"")
        for kind, name, new, version in edits
    )


def decode_edits(reader: Reader) -> tuple[Edit, ...]:
    """Raises MalformedFrame."""
    edits = []
    while not reader.is_at_end:
        kind, version, has_value, name_bytes, value_bytes = _ENTRY.unpack(reader.take(_ENTRY.size))
        name, new = reader.take(name_bytes), reader.take(value_bytes)
        edits.append(Edit(kind, name, new if has_value else None, version))
    return tuple(edits)


def _size(name: bytes, stored: bytes | None) -> int:
    return 0 if stored is None else _ENTRY.size + len(name) + len(stored)
