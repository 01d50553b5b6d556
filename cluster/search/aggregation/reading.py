"""Reads properties from documents, with their types."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeAlias

from starling.cluster.search.aggregation.values import (
    items_of,
    json_value,
    loaded_number,
    shown_as,
    to_number,
)
from starling.cluster.search.collecting.loading import hash_reader, path_reader
from starling.cluster.search.words import lowered

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot

ABSENT = items_of(())
"""No property of a document is a list."""
Reader: TypeAlias = Callable[[int], Any]
"""Returns the Value for a document's id, or ABSENT."""


def reader(snapshot: Snapshot, path: bytes, dialect: int, *, is_implicit: bool, keeps_text: bool) -> Reader:
    """Without a LOAD, a SORTABLE field has the value that it sorts by, as in Redis. With `keeps_text`, the
    reply shows a hash's number as it is stored.
    """
    field = snapshot.field(path)
    if field is None and path == b"__key":
        return lambda id_: snapshot.keys[id_]
    identifier, kind, flags = (
        (field.identifier, field.kind, field.flags) if field else (path, "", frozenset())
    )
    is_sort_value = is_implicit and "SORTABLE" in flags
    if snapshot.schema.is_json:
        if field is None and not path.startswith(b"$"):
            return lambda _: ABSENT
        return _json_reader(path_reader(snapshot, identifier), shows_all=dialect >= 3 and not is_sort_value)
    folds = is_sort_value and kind in ("TAG", "TEXT") and not (keeps_text or flags & {"UNF", "CASESENSITIVE"})
    text_of = hash_reader(snapshot, identifier)

    def read(id_: int) -> Any:
        text = text_of(id_)
        if text is None:
            return ABSENT
        if kind == "NUMERIC" and (number := to_number(text)) is not None:
            return shown_as(number, text) if keeps_text else loaded_number(number, text)
        return lowered(text) if folds else text

    return read


def _json_reader(texts_of: Callable[[int], list[bytes] | None], *, shows_all: bool) -> Reader:
    def read(id_: int) -> Any:
        texts = texts_of(id_)
        if not texts:
            return ABSENT
        value = json_value(texts[0])
        return shown_as(value, b"[%b]" % b",".join(texts)) if shows_all else value

    return read
