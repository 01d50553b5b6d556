"""Finds the documents that an index leaves out now. The failures in FT.INFO also count repaired ones."""

from __future__ import annotations

from typing import Any, NamedTuple

from starling.cluster.search.indexing.contents import Contents
from starling.cluster.search.indexing.extraction import JsonPaths
from starling.cluster.search.indexing.index import Index
from starling.cluster.search.schema import NotIndexable
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.keyspace import Keyspace


class Unindexed(NamedTuple):
    """How many documents an index leaves out, and one of them with its error."""

    documents: int
    key: bytes
    error: str


def unindexed(index: Index, database: Keyspace) -> Unindexed | None:
    """Monitors ask every second, so it parses as little as possible: a large document takes seconds."""
    contents = index.contents
    last, rejected = contents.failures, contents.rejected
    if index.is_document(last.key) and (last.key in rejected or _was_unreadable(contents)):
        return Unindexed(len(rejected) + (last.key not in rejected), last.key, last.message)
    if rejected:
        entry = database.stored(key := next(reversed(rejected)))
        if entry is not None and index.is_document(key) and (error := _error(index, entry.value)):
            return Unindexed(len(rejected), key, error)
    return None


def _was_unreadable(contents: Contents) -> bool:
    """Whether the last failure is of a document that could not even be read, and so is not in `rejected`.

    A missing id alone does not show that: a FILTER or a TTL also leaves out a repaired document.
    """
    last = contents.failures
    if not last.count or contents.ids.get(last.key) is not None:
        return False
    fields = contents.field_failures.values()
    return not any((each.key, each.message) == (last.key, last.message) for each in fields)


def _error(index: Index, document: Any) -> str:
    """Parses the fields that have ever failed, which spares the index a message for each rejected key."""
    contents, is_json = index.contents, index.schema.is_json
    fields = [each for each in contents.indexed if contents.field_failures[each.name].count]
    names = [field.identifier for field in fields]
    try:
        values: list[Any] = JsonPaths(names).matches(document) if is_json else [*map(document.get, names)]
        for field, value in zip(fields, values, strict=True):
            for structure in (contents.fields[field.name], contents.sort_texts.get(field.name)):
                if value is not None and structure is not None:
                    (structure.from_json if is_json else structure.from_hash)(value)
    except (CommandError, NotIndexable) as error:
        return str(error)
    return ""
