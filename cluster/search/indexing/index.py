"""Keeps the contents of an index in line with the keys.

A write only marks its key as dirty. The key is indexed by the next query, by the background job, or by a
later write if too many keys are waiting. A key whose TTL passes is treated like a dirty one, so a replica
leaves it out before its primary has deleted it.
"""

from __future__ import annotations

import marshal
from collections.abc import Generator, Iterator
from dataclasses import dataclass
from itertools import chain, islice
from typing import TYPE_CHECKING, Any

from pyroaring import BitMap
from xxhash import xxh3_64_intdigest

from starling.cluster.search.indexing.contents import Contents
from starling.cluster.search.indexing.extraction import JsonPaths, unexpired_values
from starling.cluster.search.indexing.snapshot import Snapshot, keep_value
from starling.cluster.search.schema import Schema
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.document import Document
from starling.cluster.store.slot_tables import END_OF_TIME_MS
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.field_table import FieldTable
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.signals import handle_signals
from starling.cluster.store.values.storage import STEP_ELEMENTS
from starling.protocol.keyslot import SLOTS, key_slot

if TYPE_CHECKING:
    from starling.cluster.search.catalog import Environment

DIRTY_MAX = 64
DIRTY_SHARE = 32
"""At most DIRTY_MAX keys wait, and one for every DIRTY_SHARE documents. An evicted key's entries stay while
it waits, so a few large documents could otherwise all be evicted.
"""
STEP_BYTES = 16384
KEY_BYTES = 200
"""A step indexes about STEP_BYTES of values, and each key counts as KEY_BYTES more."""
SCAN_KEYS = 256
DELETED_KEYS = 64

DEAD_SHARE = 4
DEAD_SHARE_NEAR_LIMIT = 16
DEAD_MIN = 256
"""A sweep visits the whole index, so it waits until there is a dead byte for every DEAD_SHARE live ones.
Writes start one only after the size of DEAD_MIN small documents more.
"""

DROPPED = "The index was dropped during the query"


@dataclass(slots=True)
class Sweeps:
    """The statistics of an index's finished sweeps."""

    count: int = 0
    freed_bytes: int = 0
    total_ns: int = 0
    last_ns: int = 0


class Index:
    def __init__(self, schema: Schema, environment: Environment, active: dict[Index, None]) -> None:
        """The index adds itself to `active` when it changes."""
        self._active = active
        self._environment, self._database = environment, environment.database
        self.is_dropped = False
        self.uses = self.indexing_ns = 0
        self.sweeps = Sweeps()
        self._held: list[Snapshot] = []
        self._reset(Contents(schema))

    def _reset(self, contents: Contents) -> None:
        self.schema, self.contents = contents.schema, contents
        self._identifiers = [field.identifier for field in contents.indexed]
        self._paths = JsonPaths(self._identifiers) if self.schema.is_json else None
        self._dirty: dict[bytes, None] = {}
        self._dirty_max = 1
        self.deletions: list[BitMap] = []
        """For each running deletion of the documents, the ids that it has yet to delete."""
        self._is_awaited = False
        self._cursor: int | None = 0 if len(self._database) else None
        """Where the scan of the database continues, or None if it has ended."""
        self._scanned: list[bytes] = []
        self._deadlines = FieldTable()
        """When each key with a TTL, or with fields that have one, must be read again."""
        self._expired_ms = 0
        """The latest expiry time for which stored data was left out."""
        self._sweep: Iterator[bool] | None = None
        self._active[self] = None

    def rebuild(self, schema: Schema) -> None:
        """Starts again from the keys, after the schema or the whole database has changed."""
        self._replace(Contents(schema), "The index was altered or its keys were replaced during the query")

    def drop(self) -> None:
        self.is_dropped = True
        self._replace(Contents(self.schema), DROPPED)

    def _replace(self, contents: Contents, error: str) -> None:
        while self._held:
            self._held[0].fail(error)
        old, steps = (
            self.contents,
            chain(self._sweep or (), self.contents.free_all(), _freed(self._deadlines)),
        )
        self._reset(contents)
        if old.keys or old.rejected:
            self._environment.lazy_free.add_steps(steps)

    def memory_bytes(self) -> int:
        fields = sum(each.memory_bytes() for each in self.contents.structures)
        return (
            fields
            + self.contents.ids.memory_bytes()
            + self.contents.table_bytes()
            + sum(self._deadlines.allocations()[1:])
        )

    # Queries

    def is_building(self) -> bool:
        return self._cursor is not None or bool(self._scanned)

    def progress(self) -> float:
        """Returns the share of the slots that the build has covered."""
        if self._scanned:
            return key_slot(self._scanned[0]) / SLOTS
        return 1.0 if self._cursor is None else self._cursor % SLOTS / SLOTS

    def catch_up(self, *, builds: bool = True) -> Steps[None]:
        """Indexes all writes so far. Unless it `builds`, it does not wait for the scan of the older keys."""
        while not self.is_dropped and (self._is_stale() or self.is_building()):
            self._step()
            if not (self._is_stale() or (builds and self.is_building())):
                break
            self._is_awaited = True  # Writes now do their own indexing, or they could keep the query waiting.
            yield
        self._is_awaited = False

    def snapshot(self) -> Snapshot:
        """Returns the present documents. It does at once whatever catch_up() has not done."""
        if self.is_dropped:
            raise CommandError(DROPPED)
        while self._is_stale() or self.is_building():
            self._step()
            handle_signals()
        self.uses += 1
        return Snapshot(self.contents, self._database, self._held)

    def keys_to_delete(self) -> Generator[list[bytes], None, None]:
        """Yields the documents' keys in batches, of which the first is empty. It leaves out each key that is
        written, or whose slot is hidden, after the index has caught up.
        """
        for _ in self.catch_up():
            yield []
        ids, contents = self.snapshot().live.copy(), self.contents
        self.deletions.append(ids)
        try:
            yield []
            while ids:
                if contents is not self.contents:
                    raise CommandError(
                        "The index was dropped, altered or reloaded before all documents were deleted"
                    )
                batch = list(islice(ids, DELETED_KEYS))
                ids.remove_range(0, batch[-1] + 1)
                yield [contents.keys[id_] for id_ in batch]
        finally:
            self.deletions = [each for each in self.deletions if each is not ids]

    def awaits_deletion(self, key: bytes) -> bool:
        id_ = self.contents.ids.get(key)
        return id_ is not None and bool([1 for ids in self.deletions if id_ in ids])

    # Indexing

    def before_write(self, key: bytes) -> None:
        dirty = self._dirty
        if key not in dirty:
            if len(dirty) >= self._dirty_max or self._is_awaited:
                self._index_changes()
            self._keep(key)
            dirty[key] = self._active[self] = None

    def mark(self, key: bytes) -> None:
        """Like before_write(), but indexes no other key."""
        self._keep(key)
        self._dirty[key] = self._active[self] = None

    def _keep(self, key: bytes) -> None:
        """Protects a key that is about to change from deletions, and its old value for queries."""
        if (self._held or self.deletions) and (id_ := self.contents.ids.get(key)) is not None:
            for ids in self.deletions:
                ids.discard(id_)
            if self._held:
                keep_value(self._held, self._database, key, id_, self._environment.near_limit_bytes())

    def has_work(self) -> bool:
        return self._is_stale() or self.is_building() or (self._sweep is None and self._sweeps_due(1) > 0)

    def idle_until_ms(self) -> int:
        """Returns when there may next be work without a write or a shortage of memory, or 0 for any time."""
        if self._held or self.deletions or self._sweep is not None or self.has_work():
            return 0
        return self._deadlines.next_ms() or END_OF_TIME_MS

    def work(self) -> None:
        """Does one step of background work."""
        self._step()
        self._collect(1)

    def _is_stale(self) -> bool:
        now_ms = self._database.clock.now_ms
        return bool(self._dirty) or 0 < self._deadlines.next_ms() <= now_ms or now_ms < self._expired_ms

    def _step(self) -> None:
        self._active[self] = None
        if self._database.clock.now_ms < self._expired_ms:  # The clock went back, which revives keys.
            self._cursor = self._expired_ms = 0
        self._index_changes()
        if self.is_building():
            self._build()

    def _build(self) -> None:
        began_ns = self._database.clock.stopwatch_ns()
        if not self._scanned and self._cursor is not None:
            cursor, keys = self._database.scan(self._cursor, SCAN_KEYS)
            self._cursor = cursor or None
            self._scanned = [key for key in keys if key.startswith(self.schema.prefixes)]
        budget = STEP_BYTES
        while self._scanned and budget > 0:
            budget -= self._update(self._scanned.pop())
        self.indexing_ns += self._database.clock.stopwatch_ns() - began_ns

    def _index_changes(self) -> None:
        budget, dirty, deadlines = STEP_BYTES, self._dirty, self._deadlines
        began_ns = self._database.clock.stopwatch_ns()
        while dirty and budget > 0:
            budget -= self._update(dirty.popitem()[0])
        while budget > 0 and 0 < deadlines.next_ms() <= self._database.clock.now_ms:
            budget -= self._update(deadlines.member_at(deadlines.next_to_expire()))
        self.indexing_ns += self._database.clock.stopwatch_ns() - began_ns
        self._dirty_max = min(DIRTY_MAX, 1 + len(self.contents.live) // DIRTY_SHARE)
        self._collect(DEAD_MIN)

    def _update(self, key: bytes) -> int:
        """Indexes a key as it is now. Returns the work, in bytes."""
        contents = self.contents
        try:
            values = self._read(key)
            if values is None:
                self._remove(key)
                return KEY_BYTES
            data = marshal.dumps(values, 2)  # In later versions, the result depends on reference counts.
            digest, id_ = xxh3_64_intdigest(data), contents.ids.get(key)
            if id_ is None or contents.digests[id_] != digest:
                if id_ is not None:
                    self._remove(key)
                id_ = contents.add(key, values, digest, KEY_BYTES + len(data))
        except Exception as error:  # It must not fail the write of another key, least of all on a replica.
            if not isinstance(error, CommandError):
                self._environment.internal_error(b"indexing")
            self._remove(key)
            contents.failures.add(key, error)
            return STEP_BYTES
        hidden_slots = self._database.hidden_slots
        if (hidden_slots or contents.hidden) and id_ is not None:
            if key_slot(key) in hidden_slots:
                contents.hidden.add(id_)
            else:
                contents.hidden.discard(id_)
        return KEY_BYTES + len(data)

    def _remove(self, key: bytes) -> None:
        self._keep(key)
        self.contents.remove(key)

    def _read(self, key: bytes) -> list[Any] | None:
        """Returns a key's values for the indexed fields, or None if it is no document. Sets its deadline."""
        deadlines = self._deadlines
        if deadlines.count and (at := deadlines.find(key)) >= 0:
            deadlines.remove_at(at)
        entry = self._database.stored(key)
        value: Any = None if entry is None else entry.value
        is_document = isinstance(value, Hash if self._paths is None else Document)
        if entry is None or not is_document:
            return None
        # A key lives through the millisecond of its expiry time, and a field does not.
        if entry.expire_ms and self._has_passed(key, min(entry.expire_ms, END_OF_TIME_MS - 1) + 1):
            return None
        if self._paths is not None:
            return self._paths.matches(value)
        if type(value) is not ExpiringHash:
            plain: Hash = value
            return [plain.get(name) for name in self._identifiers]
        values, times = unexpired_values(value, self._identifiers, self._database.clock.now_ms)
        for at_ms in times:
            self._has_passed(key, at_ms)
        return values

    def _has_passed(self, key: bytes, at_ms: int) -> bool:
        """Whether a time has come. It arranges that the key is read again when the answer changes."""
        if at_ms <= self._database.clock.now_ms:
            self._expired_ms = max(self._expired_ms, at_ms)
            return True
        at = self._deadlines.add(key)
        if not 0 < self._deadlines.expiry_at(at) < at_ms:
            self._deadlines.set_expiry(at, at_ms)
        return False

    # Sweeps

    def _sweepable(self) -> BitMap:
        ids = self.contents.dead
        for snapshot in self._held:
            ids = ids - snapshot.live
        return ids

    def _sweeps_due(self, dead_min: int) -> int:
        """Returns how many times over there are enough dead ids for a sweep."""
        dead = len(self.contents.dead)
        if not dead:
            return 0
        if self._environment.near_limit_bytes():
            enough = self.contents.live_bytes // DEAD_SHARE_NEAR_LIMIT + 1
        elif self.deletions:  # The whole index is about to be freed.
            return 0
        else:
            enough = self.contents.live_bytes // DEAD_SHARE + dead_min * KEY_BYTES
        size = max(self.contents.dead_bytes, dead * KEY_BYTES)
        return 0 if size < enough else min(dead, size * len(self._sweepable()) // dead // enough)

    def _collect(self, dead_min: int) -> None:
        """Starts a sweep if one is due. If the last has not ended by then, the caller helps with it."""
        due = self._sweeps_due(dead_min)
        if self._sweep is not None:
            sweep = self._sweep
            for _ in range(due):
                next(sweep, False)
        elif due:
            ids = self._sweepable().copy()
            self.contents.dead_bytes -= self.contents.dead_bytes * len(ids) // len(self.contents.dead)
            self.contents.dead -= ids
            self._sweep = self._sweeping(self.contents, ids)
            # Eviction works this queue off before it takes more keys.
            self._environment.lazy_free.add_steps(self._sweep)

    def _sweeping(self, contents: Contents, ids: BitMap) -> Iterator[bool]:
        clock, sweeps, spent_ns = self._database.clock, self.sweeps, 0
        before_bytes, began_ns = self.memory_bytes(), clock.stopwatch_ns()
        try:
            for _ in contents.sweep(ids):
                spent_ns += clock.stopwatch_ns() - began_ns
                yield True
                began_ns = clock.stopwatch_ns()
            sweeps.count += 1
            sweeps.freed_bytes += max(0, before_bytes - self.memory_bytes())
            sweeps.last_ns = spent_ns + clock.stopwatch_ns() - began_ns
            sweeps.total_ns += sweeps.last_ns
        finally:
            if contents is self.contents:
                self._sweep = None


def _freed(table: FieldTable) -> Iterator[bool]:
    while table.count:
        table.free_some(STEP_ELEMENTS)
        yield True
