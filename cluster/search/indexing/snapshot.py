"""What one query sees of an index: the documents as they were when it began."""

from __future__ import annotations

import marshal
from collections.abc import Callable, Container, Sequence
from operator import attrgetter
from typing import Any, TypeAlias, TypeVar

from pyroaring import BitMap
from xxhash import xxh3_64_intdigest

from starling.cluster.search.budget import Budget
from starling.cluster.search.indexing.contents import Contents
from starling.cluster.search.schema import Field
from starling.cluster.search.steps import FieldNotBuilt
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.footprint import estimated_bytes
from starling.cluster.store.json.document import Document
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash

_T = TypeVar("_T")
Stored: TypeAlias = Any
"""A Hash or a Document, as the schema says."""

KEPT_BYTES_MAX = 64 << 20
"""Beyond this, or a quarter of the memory for queries, snapshots keep only digests of what is to be read."""
_KEPT_OVERHEAD_BYTES = 300
_SAMPLED_FIELDS = 64
_CHANGED = "Too many documents changed during the query"


class Snapshot:
    """It shares the index's state, which is right only until another command runs, unless it is held."""

    def __init__(self, contents: Contents, database: Keyspace, held: list[Snapshot], budget: Budget) -> None:
        self.schema, self.budget = contents.schema, budget
        self.live = contents.live - contents.hidden if contents.hidden else contents.live
        self.fields, self.text, self.keys = contents.fields, contents.text, contents.keys
        self._contents, self._database, self._held = contents, database, held
        self.sort_texts, self._by_name = contents.sort_texts, contents.by_name
        self.key_ranks, self.unbuilt = contents.key_ranks, contents.unbuilt()
        self.matches: BitMap | None = None
        """The documents that the query has found."""
        self.needed: BitMap | None = None
        """A query sets this once it has all its readers, to the documents that they may yet read."""
        self.statistics: Any = None
        """The Statistics of all shards, which the scorers then use instead of this snapshot's."""
        self._extractors: list[Callable[[Stored], object]] = []
        self._value_type = Document if self.schema.is_json else Hash
        self._now_ms = database.clock.now_ms
        self._kept: dict[bytes, tuple[int, Stored]] = {}
        """The id of each changed key, and its old value or a pair of extractors and the digest of theirs."""
        self._kept_bytes, self._error = 0, ""

    def field(self, name: bytes) -> Field | None:
        return self._by_name.get(name)

    def require(self, names: Container[bytes] | None) -> None:
        """Call it before using the structures of these fields. None stands for all TEXT fields."""
        for field in self.unbuilt:
            if field.kind == "TEXT" if names is None else field.name in names:
                raise FieldNotBuilt

    def missing(self, name: bytes) -> BitMap:
        """Returns the documents that lack a field with INDEXMISSING."""
        return self._contents.missing[name] & self.live

    def id_of(self, key: bytes) -> int | None:
        if key in self._kept:
            return self._kept[key][0]
        id_ = self._contents.ids.get(key)
        return id_ if id_ is not None and id_ in self.live else None

    def reader(self, extract: Callable[[Stored], _T]) -> Callable[[int], _T]:
        """Returns a function from an id to a part of its document, which `extract` must copy."""
        self._extractors.append(extract)
        return lambda id_: extract(self.value(id_))

    def value(self, id_: int) -> Stored:
        """Returns a document for one of the readers. It must not be changed, or used after a yield."""
        key = self.keys[id_]
        kept = self._kept[key][1] if self._kept and key in self._kept else None
        if kept is not None and type(kept) is not tuple:
            return self._unexpired(kept)
        entry = self._database.stored(key)
        value = None if entry is None else entry.value
        if not isinstance(value, self._value_type):
            raise CommandError(_CHANGED)
        value = self._unexpired(value)
        if kept is not None and _digest(kept[0], value) != kept[1]:
            raise CommandError(_CHANGED)
        return value

    def _unexpired(self, value: Stored) -> Stored:
        if type(value) is ExpiringHash and value.is_due(self._now_ms):
            value = value.copy()
            value.purge(self._now_ms)
        return value

    def hold(self) -> None:
        """Keeps the snapshot as it is across writes, until release()."""
        if not self._error and self not in self._held:
            self.live = self.live.copy()
            self._held.append(self)
            self.budget.memory.running[self.budget] = None

    def check(self) -> None:
        if self._error:
            raise CommandError(self._error)

    def release(self) -> None:
        self.budget.close()
        if self in self._held:
            self._held.remove(self)
            self._kept = {}
            del self.budget.memory.running[self.budget]

    def fail(self, error: str) -> None:
        self._error = error
        self.release()

    def _needs(self, key: bytes, id_: int) -> bool:
        is_read = id_ in self.live if self.needed is None else bool(self._extractors) and id_ in self.needed
        return is_read and key not in self._kept

    def _keep(self, key: bytes, id_: int, kept: Stored, size_bytes: int) -> None:
        self._kept[key] = id_, kept
        self._kept_bytes += size_bytes + _KEPT_OVERHEAD_BYTES
        self.budget.add(size_bytes + _KEPT_OVERHEAD_BYTES)

    def _keep_digest(self, key: bytes, id_: int, value: Stored) -> None:
        extractors = [whole_of] if self.needed is None else self._extractors
        try:
            self._keep(key, id_, (extractors, _digest(extractors, self._unexpired(value))), 0)
        except CommandError as error:  # The query would get it too.
            self.fail(str(error))


def whole_of(value: Stored) -> list[bytes]:
    """Returns a hash's names and values, or the text of a JSON document."""
    flat: list[bytes] = [value.text()] if type(value) is Document else value.flat()
    return flat


def _digest(extractors: Sequence[Callable[[Stored], Any]], value: Stored) -> int:
    return xxh3_64_intdigest(marshal.dumps([extract(value) for extract in extractors], 2))


def keep_value(held: list[Snapshot], database: Keyspace, key: bytes, id_: int) -> None:
    """Keeps the value of a key that is about to change, for the snapshots whose queries may read it."""
    users = [each for each in held if each._needs(key, id_)]
    entry = database.stored(key) if users else None
    if entry is None:
        return
    size_bytes = estimated_bytes(key, entry, _SAMPLED_FIELDS)
    limit_bytes = users[0].budget.memory.limit_bytes()
    kept_bytes = sum([each._kept_bytes for each in held])
    if kept_bytes + size_bytes < min(KEPT_BYTES_MAX, limit_bytes // 4):
        copy = entry.value.copy()
        for each in users:
            each._keep(key, id_, copy, size_bytes // len(users))
        return
    for each in users:
        each._keep_digest(key, id_, entry.value)
    if kept_bytes > limit_bytes and held:
        max(held, key=attrgetter("_kept_bytes")).fail(_CHANGED)
