"""Finds the documents that an index leaves out now. The failures in FT.INFO also count repaired ones."""

from __future__ import annotations

from itertools import islice
from typing import Any, NamedTuple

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
    contents = index.contents
    if not contents.failures.count:
        return None
    # A document that cannot even be read is not in `rejected`, so only the last failure names it.
    for key in (contents.failures.key, *islice(reversed(contents.rejected), 1)):
        entry = database.stored(key)
        if entry is not None and index.is_document(key) and (error := _error(index, key, entry.value)):
            return Unindexed(len(contents.rejected) + (key not in contents.rejected), key, error)
    return None


def _error(index: Index, key: bytes, document: Any) -> str:
    """Parses the document again, which spares the index a message for each rejected key."""
    contents, is_json = index.contents, index.schema.is_json
    names = [field.identifier for field in contents.indexed]
    try:
        values: list[Any] = JsonPaths(names).matches(document) if is_json else [*map(document.get, names)]
        for field, value in zip(contents.indexed, values, strict=True):
            if value is not None and key in contents.rejected:
                for structure in (contents.fields[field.name], contents.sort_texts.get(field.name)):
                    if structure is not None:
                        (structure.from_json if is_json else structure.from_hash)(value)
    except (CommandError, NotIndexable) as error:
        return str(error)
    return ""
