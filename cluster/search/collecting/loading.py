"""Reads the values that a query returns. They come from the documents, since no index has a copy."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

from starling.cluster.search.indexing.extraction import JsonPaths
from starling.cluster.search.indexing.snapshot import Snapshot, whole_of
from starling.cluster.search.integers import exact_number
from starling.cluster.store.json.nodes import kind_of
from starling.cluster.store.json.path import InvalidPath
from starling.cluster.store.json.scalars import unquoted
from starling.protocol.doubles import parse_decimal

Loader: TypeAlias = Callable[[int], bytes | None]

ALL_MATCHES_DIALECT: Final = 3
"""From this dialect on, a path returns an array of its matches, and not the first one."""


def number_text(number: float) -> bytes:
    """Formats a computed number: a 64-bit integer in full, and any other as its shortest decimal."""
    return b"%d" % number if number % 1 == 0 and abs(number) < 2.0**63 else b"%r" % float(number)


def loader(snapshot: Snapshot, name: bytes, dialect: int, null: bytes | None = None) -> Loader:
    """Returns a function from an id to the value of a schema field, hash field or JSON path.

    That gives None if the document has no such value, and `null` for a JSON null.
    """
    field = snapshot.field(name)
    if field is None and name == b"__key":
        return snapshot.keys.__getitem__
    identifier = field.identifier if field else name
    if snapshot.schema.is_json:
        if field is None and not name.startswith(b"$"):
            return lambda _: None
        texts_of = path_reader(snapshot, identifier)
        if dialect >= ALL_MATCHES_DIALECT:
            return lambda id_: b"[%b]" % b",".join(texts) if (texts := texts_of(id_)) else None
        return lambda id_: _plain(texts[0], null) if (texts := texts_of(id_)) else None
    return hash_reader(snapshot, identifier)


def whole_reader(snapshot: Snapshot, dialect: int) -> Callable[[int], list[bytes]]:
    """Returns a function from an id to the whole document, as alternating names and values."""
    read = snapshot.reader(whole_of)
    if not snapshot.schema.is_json:
        return read
    return lambda id_: [b"$", read(id_)[0] if dialect < ALL_MATCHES_DIALECT else b"[%b]" % read(id_)[0]]


def hash_reader(snapshot: Snapshot, name: bytes) -> Loader:
    return snapshot.reader(lambda value: value.get(name))


def path_reader(snapshot: Snapshot, path: bytes) -> Callable[[int], list[bytes] | None]:
    """Returns a function from an id to the matches of a path. An invalid path has none."""
    try:
        matches = JsonPaths([path]).matches
    except InvalidPath:
        return lambda _: None
    return snapshot.reader(lambda value: matches(value)[0])


def _plain(text: bytes, null: bytes | None) -> bytes | None:
    kind = kind_of(text)
    if kind == "string":
        return unquoted(text)
    if kind == "boolean":
        return b"1" if text == b"true" else b"0"
    return null if kind == "null" else text


def number_in(text: bytes | None) -> float | None:
    """Parses the value of a NUMERIC field, which with NOINDEX can be anything."""
    try:
        return exact_number(parse_decimal(text), text) if text else None
    except ValueError:
        return None
