"""The documents of an index: their ids, and the structure of each field. fields/base.py explains the ids."""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from importlib import import_module
from sys import getsizeof
from typing import TYPE_CHECKING, Any

from pyroaring import BitMap

from starling.cluster.search.fields.base import FieldIndex, NotIndexable
from starling.cluster.search.fields.sort_texts import SortTexts
from starling.cluster.search.indexing.key_ids import KeyIds
from starling.cluster.search.schema import Field, Schema
from starling.cluster.search.steps import Steps
from starling.cluster.store.values.storage import shrink_dict

if TYPE_CHECKING:
    from starling.cluster.search.fields.text import TextIndex

_STEP_IDS = 2048
_KEY_OVERHEAD_BYTES = 40
_SIZE_MAX = 0x7FFF_FFFF
_MESSAGE_MAX = 256


@dataclass(slots=True)
class Failures:
    """How often a document could not be indexed, and the last case."""

    count: int = 0
    message: str = "N/A"
    key: bytes = b"N/A"

    def add(self, key: bytes, error: Exception) -> None:
        self.count += 1
        self.message, self.key = str(error)[:_MESSAGE_MAX], key


def _structure(kind: str) -> Any:
    """Imports a field type's class on first use, since vectors and stems need large libraries."""
    return getattr(import_module(f"starling.cluster.search.fields.{kind.lower()}"), f"{kind.title()}Index")


class Contents:
    """Each id below `len(keys)` is live, dead, being swept or free."""

    def __init__(self, schema: Schema) -> None:
        self.schema = schema
        self.by_name = {field.name: field for field in schema.fields}
        has_text = any(field.kind == "TEXT" for field in schema.fields)
        self.text: TextIndex | None = _structure("TEXT")(schema) if has_text else None
        self.fields = {field.name: self._field_index(field) for field in schema.fields}
        self.missing = {field.name: BitMap() for field in schema.fields if "INDEXMISSING" in field.flags}
        self.indexed = [
            field for field in schema.fields if "NOINDEX" not in field.flags or "SORTABLE" in field.flags
        ]
        structures = [self.fields[field.name] for field in self.indexed]
        self.sort_texts: dict[bytes, SortTexts] = {}
        for field in schema.fields:
            if "SORTABLE" in field.flags and field.kind != "NUMERIC":
                self.sort_texts[field.name] = SortTexts(field)
                self.indexed.append(field)
        structures += self.sort_texts.values()
        self.structures = [*self.fields.values(), *self.sort_texts.values()]
        self._parsers: list[Any] = [
            each.from_json if schema.is_json else each.from_hash for each in structures
        ]
        self._adders = [each.add for each in structures]
        self._missing_at = [
            (at, self.missing[field.name])
            for at, field in enumerate(self.indexed)
            if field.name in self.missing
        ]
        self.keys: list[bytes] = []
        self.ids = KeyIds(self.keys)
        self._sizes = array("I")
        self.live_bytes = self.dead_bytes = 0
        """The sizes of the live and the dead documents, which decide when a sweep is due."""
        self.digests = array("Q")
        """By id, a hash of the indexed values. A write that leaves it the same keeps the id."""
        self.rejected: dict[bytes, int] = {}
        """The digests of the keys that cannot be indexed."""
        self.live, self.dead, self.free = BitMap(), BitMap(), BitMap()
        self.hidden = BitMap()
        """The live ids in hidden slots."""
        self.failures = Failures()
        self.field_failures = {name: Failures() for name in self.fields}
        self._key_bytes = 0

    def ids_of(self, keys: Iterable[bytes]) -> BitMap:
        return BitMap([id_ for id_ in map(self.ids.get, keys) if id_ is not None])

    def _field_index(self, field: Field) -> FieldIndex:
        if self.text is not None and field.kind == "TEXT":
            return self.text.field_index(field)
        created: FieldIndex = _structure(field.kind)(field)
        return created

    def add(self, key: bytes, values: list[Any], digest: int, size_bytes: int) -> int | None:
        """Indexes a key that has no id, from the values of `indexed`. Returns None if one does not fit."""
        if self.rejected:
            if self.rejected.get(key) == digest:
                return None
            self.rejected.pop(key, None)
        parsers, prepared = self._parsers, []
        try:
            for at, value in enumerate(values):
                prepared.append(None if value is None else parsers[at](value))
        except NotIndexable as error:
            self.rejected[key] = digest
            self.failures.add(key, error)
            self.field_failures[self.indexed[len(prepared)].name].add(key, error)
            return None
        size_bytes = min(size_bytes, _SIZE_MAX)
        if self.free:
            id_ = self.free.min()
            self.free.remove(id_)
            self.keys[id_], self.digests[id_], self._sizes[id_] = key, digest, size_bytes
        else:
            id_ = len(self.keys)
            self.keys.append(key)
            self.digests.append(digest)
            self._sizes.append(size_bytes)
        self.live_bytes += size_bytes
        self.ids.add(id_)
        self.live.add(id_)
        self._key_bytes += len(key) + _KEY_OVERHEAD_BYTES
        adders = self._adders
        for at, value in enumerate(prepared):
            if value is not None:
                adders[at](id_, value)
        for at, missing in self._missing_at:
            if values[at] is None:
                missing.add(id_)
        return id_

    def remove(self, key: bytes) -> None:
        id_ = self.ids.pop(key)
        if id_ is None:
            self.rejected.pop(key, None)
            return
        self.live.remove(id_)
        self.dead.add(id_)
        self.live_bytes -= self._sizes[id_]
        self.dead_bytes += self._sizes[id_]
        if self.hidden:
            self.hidden.discard(id_)

    def sweep(self, ids: BitMap) -> Steps[None]:
        """Frees ids that have been taken from `dead`."""
        for structure in self.structures:
            yield from structure.sweep(ids)
        for missing in self.missing.values():
            missing.difference_update(ids)
        keys = self.keys
        for count, id_ in enumerate(ids, 1):
            self._key_bytes -= len(keys[id_]) + _KEY_OVERHEAD_BYTES
            keys[id_] = b""
            if not count % _STEP_IDS:
                yield
        self.free |= ids
        used = self.live | self.dead
        end = used.max() + 1 if used else 0
        self.free.remove_range(end, len(keys))
        del keys[end:], self.digests[end:], self._sizes[end:]
        self.ids.shrink()
        shrink_dict(self.rejected)

    def free_all(self) -> Iterator[bool]:
        """Frees the memory in steps. No sweep may be under way."""
        while self.rejected:
            for _ in range(min(len(self.rejected), _STEP_IDS)):
                self.rejected.popitem()
            yield True
        self.ids = KeyIds(self.keys)
        ids, self.live, self.dead = self.live | self.dead, BitMap(), BitMap()
        for _ in self.sweep(ids):
            yield True

    def table_bytes(self) -> int:
        """Estimates the memory apart from the fields and `ids`."""
        tables = sum(map(getsizeof, (self.keys, self._sizes, self.digests, self.rejected)))
        return tables + self._key_bytes + len(self.rejected) * _KEY_OVERHEAD_BYTES
