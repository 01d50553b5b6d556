"""What one query sees of an index: the documents as they were when it began."""

from __future__ import annotations

from typing import Any

from pyroaring import BitMap

from starling.cluster.search.indexing.contents import Contents
from starling.cluster.search.schema import Field
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.footprint import estimated_bytes
from starling.cluster.store.json.document import Document
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash

KEPT_BYTES_MAX = 64 << 20
KEPT_SHARE = 16
"""The old values of an index's snapshots take at most KEPT_BYTES_MAX. Close to `maxmemory` they also take at
most 1/KEPT_SHARE of that, because evicting a key that a snapshot keeps frees nothing.
"""
_KEPT_OVERHEAD_BYTES = 200
_SAMPLED_FIELDS = 64


class Snapshot:
    """It shares the index's state, which is right only until another command runs, unless it is held."""

    def __init__(self, contents: Contents, database: Keyspace, held: list[Snapshot]) -> None:
        self.schema = contents.schema
        self.live = contents.live - contents.hidden if contents.hidden else contents.live
        self.fields, self.text, self.keys = contents.fields, contents.text, contents.keys
        self._contents, self._database, self._held = contents, database, held
        self.sort_texts = contents.sort_texts
        self._now_ms = database.clock.now_ms
        self._kept: dict[bytes, tuple[int, Hash | Document]] = {}
        self._kept_bytes = 0
        self._error = ""

    def field(self, name: bytes) -> Field | None:
        return self._contents.by_name.get(name)

    def missing(self, name: bytes) -> BitMap:
        """Returns the documents that lack a field with INDEXMISSING."""
        return self._contents.missing[name] & self.live

    def id_of(self, key: bytes) -> int | None:
        if key in self._kept:
            return self._kept[key][0]
        id_ = self._contents.ids.get(key)
        return id_ if id_ is not None and id_ in self.live else None

    def value(self, id_: int) -> Hash | Document:
        """Returns a document without its expired fields. It must not be changed, or used after a yield."""
        key = self.keys[id_]
        if key in self._kept:
            value = self._kept[key][1]
        else:
            entry: Any = self._database.stored(key)
            value = entry.value
        if type(value) is ExpiringHash and value.is_due(self._now_ms):
            value = value.copy()
            value.purge(self._now_ms)
        return value

    def hold(self) -> None:
        """Keeps the snapshot as it is across writes, until release()."""
        if not self._error and self not in self._held:
            self.live = self.live.copy()
            self._held.append(self)

    def check(self) -> None:
        if self._error:
            raise CommandError(self._error)

    def release(self) -> None:
        if self in self._held:
            self._held.remove(self)
            self._kept = {}

    def fail(self, error: str) -> None:
        self._error = error
        self.release()


def keep_value(held: list[Snapshot], database: Keyspace, key: bytes, id_: int, limit_bytes: int) -> None:
    """Copies a key's value for the snapshots that have it. `limit_bytes` is `maxmemory` if that is close."""
    users = [each for each in held if id_ in each.live and key not in each._kept]
    entry = database.stored(key) if users else None
    if entry is None:
        return
    share = estimated_bytes(key, entry, _SAMPLED_FIELDS) // len(users) + _KEPT_OVERHEAD_BYTES
    for each in users:
        each._kept_bytes += share
    bound = min(KEPT_BYTES_MAX, limit_bytes // KEPT_SHARE or KEPT_BYTES_MAX)
    while sum(each._kept_bytes for each in held) > bound:
        max(held, key=lambda each: each._kept_bytes).fail("Too many documents changed during the query")
    if users := [each for each in users if not each._error]:
        kept = id_, entry.value.copy()
        for each in users:
            each._kept[key] = kept
