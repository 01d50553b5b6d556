"""Decodes the template hashes of Redis 8.10, which store their field names apart from their values.

A file defines each template once, before the keys that refer to it by id. A DUMP payload includes the names.
Redis keeps the names sorted for its own lookups. An ordinary hash only needs them to be distinct.

Sources: https://github.com/redis/redis/pull/15364 and https://github.com/redis/librdb/pull/107
"""

from __future__ import annotations

from typing import Final, TypeAlias

from starling.protocol.integers import parse_integer
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.packed import read_listpack
from starling.protocol.rdb.records import HashRecord
from starling.protocol.rdb.source import Source

Templates: TypeAlias = dict[int, list[bytes]]
"""The field names of a file's templates, by id."""

_NAMES_IN_LISTPACK: Final = 0
_NAMES_AS_STRINGS: Final = 1


def read_template(source: Source, templates: Templates) -> None:
    """Reads the definition of a template, and adds it to `templates`."""
    id_ = source.length()
    if id_ in templates:
        raise CorruptPayload(f"duplicate hash template {id_}")
    templates[id_] = _names(source, _NAMES_AS_STRINGS)


def read_template_hash(source: Source, kind: int, templates: Templates) -> HashRecord:
    """Reads a value whose type is in codes.TEMPLATE_HASHES, as an ordinary hash."""
    if kind == codes.HASH_TEMPLATE_LISTPACK_REF:
        id_, values = _packed_values(source)
        names = _look_up(templates, id_)
    elif kind == codes.HASH_TEMPLATE_ARRAY_REF:
        names = _look_up(templates, source.length())
        values = source.strings(len(names))
    else:
        names = _names(source, source.length())
        is_packed = kind == codes.HASH_TEMPLATE_LISTPACK
        values = _packed_values(source)[1] if is_packed else source.strings(len(names))
    if len(values) != len(names):
        raise CorruptPayload(f"template hash with {len(names)} fields and {len(values)} values")
    return HashRecord(dict(zip(names, values, strict=True)))


def _names(source: Source, form: int) -> list[bytes]:
    if form == _NAMES_IN_LISTPACK:
        names = read_listpack(source.string())
    elif form == _NAMES_AS_STRINGS:
        names = source.strings(source.count(1))
    else:
        raise CorruptPayload(f"unknown field encoding {form} in a template hash")
    if not names:
        raise CorruptPayload("hash template without fields")
    if len(set(names)) != len(names):
        raise CorruptPayload("Duplicate hash fields detected")
    return names


def _packed_values(source: Source) -> tuple[int, list[bytes]]:
    """Reads a listpack of a template's id and the values. The id means nothing outside its file."""
    items = read_listpack(source.string())
    id_ = parse_integer(items[0]) if items else None
    if id_ is None:
        raise CorruptPayload("template hash without a template id")
    return id_, items[1:]


def _look_up(templates: Templates, id_: int) -> list[bytes]:
    if id_ not in templates:
        raise CorruptPayload(f"unknown hash template {id_}")
    return templates[id_]
