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
from typing import Any

from pyroaring import BitMap
from xxhash import xxh3_64_intdigest

from starling.cluster.search.budget import Budget
from starling.cluster.search.indexing.builds import Build, Builds
from starling.cluster.search.indexing.contents import Contents
from starling.cluster.search.indexing.environment import Environment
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
from starling.protocol.keyslot import key_slot

DIRTY_MAX = 64
DIRTY_SHARE = 32
"""At most DIRTY_MAX keys wait, and one for every DIRTY_SHARE documents. An evicted key's entries stay while
it waits, so a few large documents could otherwise all be evicted.
"""
STEP_BYTES = 16384
KEY_BYTES = 200
"""A step indexes about STEP_BYTES of values, and each key counts as KEY_BYTES more, plus any FILTER."""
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
    def __init__(
        self, schema: Schema, environment: Environment, active: dict[Index, None], builds: Builds
    ) -> None:
        """The index adds itself to `active` when it changes."""
        self._active, self._builds = active, builds
        self._environment, self._database = environment, environment.database
        self.is_dropped = False
        self.uses = self.indexing_ns = self._old_failures = 0
        self.sweeps = Sweeps()
        self._held: list[Snapshot] = []
        self._reset(Contents(schema))

    def _reset(self, contents: Contents) -> None:
        self.contents = contents
        self._use_schema()
        self._dirty: dict[bytes, None] = {}
        self._dirty_max = 1
        self.deletions: list[BitMap] = []
        """For each running deletion of the documents, the ids that it has yet to delete."""
        self._is_awaited = False
        self._builds.end(self)
        has_keys = len(self._database) and not self.is_dropped
        self._build: Build | None = self._builds.begin(self, scans=True) if has_keys else None
        self._deadlines = FieldTable()
        """When each key with a TTL, or with fields that have one, must be read again."""
        self._expired_ms = 0
        """The latest expiry time for which stored data was left out."""
        self._sweep: Iterator[bool] | None = None
        self._active[self] = None

    def _use_schema(self) -> None:
        self.schema = self.contents.schema
        self._identifiers = [field.identifier for field in self.contents.indexed]
        self._filter, self._key_bytes = self.schema.filter, KEY_BYTES
        if self._filter is not None:
            self._identifiers += self._filter.identifiers
            self._key_bytes += len(self._filter.text)
        self._paths = JsonPaths(self._identifiers) if self.schema.is_json else None

    def alter(self, schema: Schema) -> None:
        """Takes a schema with more fields. Queries on the other fields go on while those are indexed."""
        self.contents.extend(schema)
        self._use_schema()
        if self.contents.additions:
            self._build = self._builds.begin(self, scans=False)
        self._active[self] = None

    def rebuild(self) -> None:
        """Starts again from the keys, after the whole database has changed."""
        self._replace("The keys of the index were replaced during the query")

    def drop(self) -> None:
        self.is_dropped = True
        self._replace(DROPPED)

    def _replace(self, error: str) -> None:
        while self._held:
            self._held[0].fail(error)
        old, steps = (
            self.contents,
            chain(self._sweep or (), self.contents.free_all(), _freed(self._deadlines)),
        )
        self._old_failures += old.failures.count
        self._reset(Contents(self.schema))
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

    def documents(self) -> int:
        return len(self.contents.live) - len(self.contents.hidden)

    def failures(self) -> int:
        """Counts the values that could not be indexed, also before the keys were last replaced."""
        return self._old_failures + self.contents.failures.count

    # Queries

    def is_building(self) -> bool:
        return self._build is not None

    def progress(self) -> tuple[int, int]:
        """Returns the documents that are done, and all of them. The two are equal only without a build."""
        build = self._build
        if build is None:
            return len(self.contents.live), len(self.contents.live)
        left = len(self._database) if build.is_scanning else len(build.keys)
        if self.contents.additions:
            left += len(self.contents.additions[-1][1])
        return build.done, build.done + max(1, left)

    def awaits_build(self, *, new_fields: bool = False) -> bool:
        """Whether the index lacks some keys or, with `new_fields`, some values of the fields of FT.ALTER."""
        build = self._build
        return build is not None and (new_fields or build.is_scanning or bool(build.keys))

    def is_current(self) -> bool:
        return self._build is None and not self._is_stale()

    def catch_up(self, *, builds: bool = True, new_fields: bool = False) -> Steps[None]:
        """Indexes all writes so far. If it `builds`, it also waits as awaits_build() says."""
        try:
            while not self.is_dropped and (self._is_stale() or self.awaits_build(new_fields=new_fields)):
                self._step(builds=self.awaits_build(new_fields=new_fields))
                if not (self._is_stale() or (builds and self.awaits_build(new_fields=new_fields))):
                    break
                # Writes now do their own indexing, or they could keep the query waiting.
                self._is_awaited = True
                yield
        finally:
            self._is_awaited = False

    def snapshot(self) -> Snapshot:
        """Returns the present documents. It does at once whatever catch_up() has not done."""
        if self.is_dropped:
            raise CommandError(DROPPED)
        while self._is_stale() or self.awaits_build():
            self._step()
            handle_signals()
        self.uses += 1
        return Snapshot(self.contents, self._database, self._held, Budget(self._environment.query_memory))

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
                    raise CommandError("The index was dropped or reloaded before all documents were deleted")
                batch = list(islice(ids, DELETED_KEYS))
                ids.remove_range(0, batch[-1] + 1)
                yield [contents.keys[id_] for id_ in batch]
        finally:
            self.deletions = [each for each in self.deletions if each is not ids]

    def awaits_deletion(self, key: bytes) -> bool:
        id_ = self.contents.ids.get(key)
        return id_ is not None and bool([1 for ids in self.deletions if id_ in ids])

    # Indexing

    def is_document(self, key: bytes) -> bool:
        entry = self._database.stored(key)
        return entry is not None and isinstance(entry.value, Hash if self._paths is None else Document)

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
                keep_value(self._held, self._database, key, id_)

    def has_work(self) -> bool:
        can_build = self.awaits_build() or (self.is_building() and self._may_complete())
        if can_build and not self._builds.is_paused:
            return True
        return self._is_stale() or (self._sweep is None and self._sweeps_due(1) > 0)

    def idle_until_ms(self) -> int:
        """Returns when there may next be work without a write or a shortage of memory, or 0 for any time."""
        if self._held or self.deletions or self._sweep is not None or self.is_building() or self.has_work():
            return 0
        return self._deadlines.next_ms() or END_OF_TIME_MS

    def work(self) -> None:
        """Does one step of background work."""
        self._step(builds=not self._builds.is_paused)
        self._collect(1)

    def _is_stale(self) -> bool:
        now_ms = self._database.clock.now_ms
        return bool(self._dirty) or 0 < self._deadlines.next_ms() <= now_ms or now_ms < self._expired_ms

    def _step(self, *, builds: bool = True) -> None:
        self._active[self] = None
        if self._database.clock.now_ms < self._expired_ms:  # The clock went back, which revives keys.
            self._expired_ms, self._build = 0, self._builds.begin(self, scans=True)
        self._index_changes()
        if builds and (build := self._build) is not None and self._environment.make_room():
            self._continue(build)

    def _continue(self, build: Build) -> None:
        began_ns, budget = self._database.clock.stopwatch_ns(), STEP_BYTES
        if build.is_scanning:
            self._builds.scan()
        if not build.is_scanning:
            while build.keys and budget > 0:
                budget -= self._update(build.keys.pop())
                build.done += 1
            additions, keys = self.contents.additions, self.contents.keys
            while additions and budget > 0 and self._may_complete():
                budget -= self._update(keys[additions[-1][1].min()])
                build.done += 1
            if not (build.keys or additions):
                self._builds.end(self)
                self._build = None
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
            if values is not None and self._filter is not None:
                count = len(contents.indexed)
                values = None if self._filter.accepts(key, values[count:]) is False else values[:count]
            if values is None:
                self._remove(key)
                return self._key_bytes
            data = marshal.dumps(values, 2)  # In later versions, the result depends on reference counts.
            digest, id_ = xxh3_64_intdigest(data), contents.ids.get(key)
            if id_ is None or not (
                contents.digests[id_] == digest or self._complete(id_, values, digest, KEY_BYTES + len(data))
            ):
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
        return self._key_bytes + len(data)

    def _complete(self, id_: int, values: list[Any], digest: int, size_bytes: int) -> bool:
        """Adds the fields of FT.ALTER if the document's other values are the same. Returns whether it did."""
        contents = self.contents
        if not (contents.additions and self._may_complete()):
            return False
        held = marshal.dumps(values[: contents.values_held(id_)], 2)
        is_unchanged = xxh3_64_intdigest(held) == contents.digests[id_]
        return is_unchanged and contents.complete(id_, values, digest, size_bytes)

    def _may_complete(self) -> bool:
        """A query from before FT.ALTER would find the words of a new TEXT field in only some documents."""
        return not [1 for each in self._held if each.schema is not self.schema]

    def _remove(self, key: bytes) -> None:
        self._keep(key)
        self.contents.remove(key)

    def may_delete(self, key: bytes) -> bool:
        """DD spares a key that lacks what its filter reads, since it may be unrelated to the index."""
        values = None if self._filter is None else self._read(key)
        if values is None or self._filter is None:
            return True
        return self._filter.accepts(key, values[len(self.contents.indexed) :]) is not None

    def _read(self, key: bytes) -> list[Any] | None:
        """Returns a key's values for `_identifiers`, or None if it is no document. Sets its deadline."""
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
        if self._environment.is_near_limit():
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
