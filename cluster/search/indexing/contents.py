"""The documents of an index: their ids, and the structure of each field. fields/base.py explains the ids."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from importlib import import_module
from sys import getsizeof
from typing import TYPE_CHECKING, Any

from pyroaring import BitMap

from starling.cluster.search.fields.base import FieldIndex
from starling.cluster.search.fields.sort_texts import SortTexts
from starling.cluster.search.indexing.key_ids import KeyIds
from starling.cluster.search.schema import Field, NotIndexable, Schema
from starling.cluster.search.steps import Steps
from starling.cluster.store.values.storage import shrink_dict
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import key_slot

if TYPE_CHECKING:
    from starling.cluster.search.fields.text import TextIndex

_STEP_IDS = 2048
_SLOT_SETS_MAX = 8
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
        self.text: TextIndex | None = None
        self.by_name: dict[bytes, Field] = {}
        self.fields: dict[bytes, FieldIndex] = {}
        self.missing: dict[bytes, BitMap] = {}
        self.sort_texts: dict[bytes, SortTexts] = {}
        self.indexed: list[Field] = []
        """The field of each value that a document is indexed from. A SORTABLE one can appear twice."""
        self._parsers: list[Any] = []
        self._adders: list[Any] = []
        self._missing_at: list[tuple[int, BitMap]] = []
        self.additions: list[tuple[int, BitMap]] = []
        """For each unfinished FT.ALTER, its first position in `indexed`, and the live ids that lack those
        values. Each set includes the ones before it.
        """
        self.keys: list[bytes] = []
        self.ids = KeyIds(self.keys)
        self._rank_start = len(schema.prefixes[0]) if len(schema.prefixes) == 1 else 0
        self.key_ranks = array("Q")
        """By id, eight bytes after the prefix. They order most keys without a cache miss."""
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
        self.by_slots: dict[int, BitMap] = {}
        """The ids in some sets of slots, which can include dead ones, for as long as queries need them."""
        self.failures = Failures()
        self.field_failures: dict[bytes, Failures] = {}
        self._key_bytes = 0
        self.extend(schema)

    def extend(self, schema: Schema) -> None:
        """Takes a schema with more fields. The documents keep their ids, and get them from complete()."""
        start, new = len(self.indexed), schema.fields[len(self.by_name) :]
        # Snapshots and sweeps that are under way keep the old `by_name` and `structures`.
        self.schema, self.by_name = schema, schema.by_name
        for field in new:
            structure = self.fields[field.name] = self._field_index(field)
            self.field_failures[field.name] = Failures()
            if "INDEXMISSING" in field.flags:
                self.missing[field.name] = BitMap()
                self._missing_at.append((len(self.indexed), self.missing[field.name]))
            if "NOINDEX" not in field.flags or "SORTABLE" in field.flags:
                self._feed(field, structure)
        for field in new:
            if "SORTABLE" in field.flags and field.kind != "NUMERIC":
                self.sort_texts[field.name] = SortTexts(field)
                self._feed(field, self.sort_texts[field.name])
        self.structures = [*self.fields.values(), *self.sort_texts.values()]
        if self.live and len(self.indexed) > start:
            self.additions.append((start, self.live.copy()))

    def _feed(self, field: Field, structure: FieldIndex) -> None:
        self.indexed.append(field)
        self._parsers.append(structure.from_json if self.schema.is_json else structure.from_hash)
        self._adders.append(structure.add)

    def unbuilt(self) -> list[Field]:
        """Returns the fields that some documents still lack."""
        return self.indexed[self.additions[0][0] :] if self.additions else []

    def ids_of(self, keys: Iterable[bytes]) -> BitMap:
        return BitMap([id_ for id_ in map(self.ids.get, keys) if id_ is not None])

    def ids_in(self, slots: int, keys: Callable[[], Iterable[bytes]]) -> BitMap:
        """Reads the slots' `keys` only at the first call."""
        if slots not in self.by_slots:
            if len(self.by_slots) == _SLOT_SETS_MAX:
                del self.by_slots[next(iter(self.by_slots))]
            self.by_slots[slots] = self.ids_of(keys())
        return self.by_slots[slots]

    def _field_index(self, field: Field) -> FieldIndex:
        if field.kind == "TEXT":
            self.text = text = self.text or _structure("TEXT")(self.schema)
            text_field: FieldIndex = text.field_index(field)
            return text_field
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
        rank = int.from_bytes(key[self._rank_start : self._rank_start + 8].ljust(8, b"\0"))
        if self.free:
            id_ = self.free.min()
            self.free.remove(id_)
            self.keys[id_], self.key_ranks[id_] = key, rank
            self.digests[id_], self._sizes[id_] = digest, size_bytes
        else:
            id_ = len(self.keys)
            self.keys.append(key)
            self.key_ranks.append(rank)
            self.digests.append(digest)
            self._sizes.append(size_bytes)
        self.live_bytes += size_bytes
        self.ids.add(id_)
        self.live.add(id_)
        for slots, ids in self.by_slots.items():
            (ids.add if slotset.contains(slots, key_slot(key)) else ids.discard)(id_)
        self._key_bytes += len(key) + _KEY_OVERHEAD_BYTES
        self._store(id_, values, prepared, 0)
        return id_

    def _store(self, id_: int, values: list[Any], prepared: list[Any], start: int) -> None:
        """`prepared` has the parsed form of `values` from `start` on."""
        adders = self._adders
        for at, value in enumerate(prepared):
            if value is not None:
                adders[start + at](id_, value)
        for at, missing in self._missing_at:
            if values[at] is None:
                missing.add(id_)

    def values_held(self, id_: int) -> int:
        """Returns how many of the values of `indexed` a document was indexed with."""
        return min([start for start, ids in self.additions if id_ in ids], default=len(self.indexed))

    def complete(self, id_: int, values: list[Any], digest: int, size_bytes: int) -> bool:
        """Adds the values that a document lacks. Changes nothing and returns False if one does not fit."""
        start = self.values_held(id_)
        pairs = zip(self._parsers[start:], values[start:], strict=True)
        try:
            prepared = [None if value is None else parse(value) for parse, value in pairs]
        except NotIndexable:
            return False
        size_bytes = min(size_bytes, _SIZE_MAX)
        self.live_bytes += size_bytes - self._sizes[id_]
        self.digests[id_], self._sizes[id_] = digest, size_bytes
        if self.text is not None and "TEXT" in [field.kind for field in self.indexed[start:]]:
            self.text.corpus.reopen(id_)
        self._store(id_, values, prepared, start)
        self._forget_lack(id_)
        return True

    def _forget_lack(self, id_: int) -> None:
        for _, ids in self.additions:
            ids.discard(id_)
        while self.additions and not self.additions[0][1]:
            del self.additions[0]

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
        if self.additions:
            self._forget_lack(id_)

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
        del keys[end:], self.key_ranks[end:], self.digests[end:], self._sizes[end:]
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
        tables = sum(map(getsizeof, (self.keys, self.key_ranks, self._sizes, self.digests, self.rejected)))
        return tables + self._key_bytes + len(self.rejected) * _KEY_OVERHEAD_BYTES
