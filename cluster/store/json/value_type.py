"""Declares documents as the value type that RedisJSON and Valkey's JSON module have."""

from __future__ import annotations

import re
from itertools import zip_longest
from math import isclose

from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json import memory
from starling.cluster.store.json.cbor import cbor_to_json
from starling.cluster.store.json.document import Document
from starling.cluster.store.json.parser import STORED_DEPTH_MAX, parse
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.module_data import Field
from starling.protocol.value_types import ValueType, declare

_TOKEN = rb'(-?\d++[.e][-\de]*+)|-?\d++|"(?:[^"\\]++|\\.)*+"|[^-"\d]++'
"""Splits compact text. The group matches a double."""


def _load(version: int, fields: list[Field]) -> Document:
    """All other code trusts a document's text, so it is parsed wherever it comes from."""
    match version, fields:
        case (3, [bytes(text)]) | (2, [bytes(text), int(), *_]):  # Version 2 also names a search index.
            pass
        case 4, [bytes(data)]:
            text = cbor_to_json(data, STORED_DEPTH_MAX)
        case _:
            raise CorruptPayload("invalid JSON document: unexpected module data")
    try:
        return Document(parse(text, STORED_DEPTH_MAX, is_strict=True).text)
    except CommandError as error:
        raise CorruptPayload(f"invalid JSON document: {str(error).removeprefix('ERR ')}") from None


def _matches(document: Document, other: Document) -> bool:
    """RedisJSON may change the last digits of a double when it parses one."""
    ours, theirs = document.text(), other.text()
    return ours == theirs or all(
        a and b and (isclose(float(a[1]), float(b[1]), rel_tol=1e-15) if a[1] and b[1] else a[0] == b[0])
        for a, b in zip_longest(re.finditer(_TOKEN, ours), re.finditer(_TOKEN, theirs))
    )


declare(
    Document,
    ValueType(
        name=b"ReJSON-RL",
        rdb_version=3,
        readable_versions=(2, 3, 4),
        load=_load,
        save=lambda document: (document.text(),),
        copy=lambda document: Document(document.text()),
        digest=Document.text,
        matches=_matches,
        size=memory.allocations,
        free=memory.free,
        defragment=memory.defragment,
    ),
)
