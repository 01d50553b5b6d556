"""A node's indexes and aliases. It imports the rest of the package only when an index is created."""

from __future__ import annotations

__lazy_modules__ = [
    "starling.cluster.search.definitions",
    "starling.cluster.search.indexing.index",
    "starling.cluster.search.indexing.unindexed",
]

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from starling.cluster.search.definitions import altered_schema, parse_schema
from starling.cluster.search.indexing.builds import Builds
from starling.cluster.search.indexing.environment import Environment
from starling.cluster.search.indexing.index import Index
from starling.cluster.search.indexing.unindexed import unindexed
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.observer import KeyObserver
from starling.cluster.store.slot_tables import END_OF_TIME_MS
from starling.cluster.store.table import Slot
from starling.protocol.search_definitions import NO_STAMP, Definitions, Stamp

if TYPE_CHECKING:
    from starling.cluster.search.indexing.unindexed import Unindexed
    from starling.cluster.search.schema import Schema


class Totals(NamedTuple):
    """The figures of all indexes together."""

    memory_bytes: int
    documents: int
    failures: int
    """It includes those of dropped indexes, and so never falls."""
    building: int
    loading: int
    """The builds of indexes that came with the node's data."""
    build_percent: int
    build_seconds: int


class Catalog(KeyObserver):
    """It observes the database while it has an index."""

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self.indexes: dict[bytes, Index] = {}
        self.aliases: dict[bytes, Index] = {}
        self._requests: dict[bytes, list[list[bytes]]] = {}
        self.stamp = NO_STAMP
        self._definitions: Definitions | None = None
        self._by_prefix: dict[int, dict[bytes, list[Index]]] = {}
        """By the prefix's length first, so that a key does not pay for the indexes of other keys."""
        self.builds = Builds(environment, self._by_prefix)
        self._active: dict[Index, None] = {}
        """The cron visits only these indexes, until `_idle_until_ms` or until memory gets short."""
        self._idle_until_ms = END_OF_TIME_MS
        self._bitmap_bytes: dict[Index, int] = {}
        self._all_bitmap_bytes = 0
        self._counts: dict[Index, tuple[int, int, int]] = {}
        self._sums = 0, 0, 0
        self._uncounted: dict[Index, None] = {}
        """With these, totals() takes time only for the indexes that have changed since its last call."""
        self._is_working = self._was_near_limit = False

    def __bool__(self) -> bool:
        return bool(self.indexes)

    def find(self, name: bytes) -> Index | None:
        return self.indexes.get(name) or self.aliases.get(name)

    def memory_bytes(self) -> int:
        return sum(index.memory_bytes() for index in self.indexes.values())

    def native_bytes(self) -> int:
        return self._all_bitmap_bytes + self._environment.query_memory.bitmap_bytes

    def totals(self) -> Totals:
        for index in self._uncounted | self._active:
            self._count(index)
        self._uncounted.clear()
        if not self.builds.running:
            return Totals(*self._sums, 0, 0, 100, 0)
        builds, now_ms = self.builds.running.values(), self._environment.database.clock.monotonic_ms()
        loading = sum(each.is_loading for each in builds)
        seconds = max(((now_ms - each.began_ms) // 1000 for each in builds), default=0)
        return Totals(*self._sums, len(builds), loading, self.builds.percent(), seconds)

    def unindexed(self) -> Iterator[tuple[Index, Unindexed]]:
        for index in self.indexes.values():
            if found := unindexed(index, self._environment.database):
                yield index, found

    def _count(self, index: Index) -> None:
        old_bytes, old_documents, old_failures = self._counts.pop(index, (0, 0, 0))
        size_bytes = documents = 0
        if not index.is_dropped:
            size_bytes, documents = index.memory_bytes(), index.documents()
            self._counts[index] = size_bytes, documents, index.failures()
        self._sums = (
            self._sums[0] + size_bytes - old_bytes,
            self._sums[1] + documents - old_documents,
            self._sums[2] + index.failures() - old_failures,
        )

    # Definitions

    def create(self, schema: Schema, args: Sequence[bytes]) -> None:
        """Adds an index with a new name. `args` are those that the schema was parsed from."""
        index = self.indexes[schema.name] = Index(schema, self._environment, self._active, self.builds)
        self._definitions = None
        self._requests[schema.name] = [[b"FT.CREATE", schema.name, *args]]
        for prefix in dict.fromkeys(schema.prefixes):
            self._by_prefix.setdefault(len(prefix), {}).setdefault(prefix, []).append(index)
        self._environment.database.observe(self)
        self._resume()

    def alter(self, schema: Schema, args: Sequence[bytes]) -> None:
        self.indexes[schema.name].alter(schema)
        self._definitions = None
        # One FT.CREATE could not say the same: a field named "weight" would be an option of the one before.
        self._requests[schema.name].append([b"FT.ALTER", schema.name, *args])
        self._resume()

    def set_alias(self, alias: bytes, index: Index | None) -> None:
        self._definitions = None
        if index is None:
            del self.aliases[alias]
        else:
            self.aliases[alias] = index

    def set_stamp(self, stamp: Stamp) -> None:
        self.stamp, self._definitions = stamp, None

    def drop(self, index: Index) -> None:
        self._definitions = None
        del self.indexes[index.schema.name], self._requests[index.schema.name]
        self.aliases = {alias: each for alias, each in self.aliases.items() if each is not index}
        for prefix in set(index.schema.prefixes):
            table = self._by_prefix[len(prefix)]
            table[prefix].remove(index)
            if not table[prefix]:
                del table[prefix]
            if not table:
                del self._by_prefix[len(prefix)]
        if not self.indexes:
            self._environment.database.observe(None)
        index.drop()
        del self._active[index]
        self._uncounted.pop(index, None)
        self._count(index)
        self._all_bitmap_bytes -= self._bitmap_bytes.pop(index, 0)
        self._environment.index_dropped()

    def clear(self) -> None:
        self.adopt(Definitions([]))

    def definitions(self) -> Definitions:
        if self._definitions is None:
            self._definitions = Definitions(self.commands(), self.stamp)
        return self._definitions

    def schema_of(self, requests: list[list[bytes]]) -> Schema:
        """Takes the requests of one index, which this node need not have."""
        _, name, *args = requests[0]
        if self._requests.get(name) == requests:
            return self.indexes[name].schema
        schema = parse_schema(name, args)
        for request in requests[1:]:
            schema = altered_schema(schema, request[2:])
        return schema

    def commands(self) -> list[list[bytes]]:
        """Returns the FT.CREATE, FT.ALTER and FT.ALIASADD requests that recreate all definitions."""
        aliases = [[b"FT.ALIASADD", alias, index.schema.name] for alias, index in self.aliases.items()]
        return [list(request) for each in self._requests.values() for request in each] + aliases

    def adopt(self, definitions: Definitions) -> None:
        """Keeps the indexes that are the same. Applies all valid requests before it raises CommandError."""
        self.aliases, errors = {}, []
        for name, index in list(self.indexes.items()):
            if self._requests[name] != definitions.indexes.get(name, [])[: len(self._requests[name])]:
                self.drop(index)
        new = [each[len(self._requests.get(name, ())) :] for name, each in definitions.indexes.items()]
        for request in chain(*new, ([b"FT.ALIASADD", *each] for each in definitions.aliases.items())):
            try:
                self._apply(request)
            except CommandError as error:
                errors.append(error)
        self._requests = {name: self._requests[name] for name in definitions.indexes if name in self.indexes}
        self.set_stamp(definitions.stamp)
        if errors:
            raise errors[0]

    def _apply(self, request: Sequence[bytes]) -> None:
        match request:
            case [b"FT.CREATE", name, *args] if name not in self.indexes:
                self.create(parse_schema(name, args), args)
            case [b"FT.ALTER", name, *args] if name in self.indexes:
                self.alter(altered_schema(self.indexes[name].schema, args), args)
            case [b"FT.ALIASADD", alias, name] if name in self.indexes:
                self.set_alias(alias, self.indexes[name])
            case _:
                raise CommandError("Invalid index definition")

    # Keeping up with the keys

    def report(self, slots: list[Slot], key: bytes) -> None:
        if self.sizes is not None:
            self.sizes.report(slots, key)
        for length, table in self._by_prefix.items():
            for index in table.get(key[:length], ()):
                index.before_write(key)

    def report_slot(self, keys: Slot) -> None:
        for key in keys:
            for length, table in self._by_prefix.items():
                for index in table.get(key[:length], ()):
                    index.mark(key)

    def report_all(self) -> None:
        for index in self.indexes.values():
            index.rebuild()

    def _resume(self) -> None:
        """Starts the background job if there is work."""
        if not self._is_working and self._busy():
            self._is_working = True
            self._environment.in_background(self._work())

    def tick(self) -> None:
        """The cron starts the indexing of dirty keys, so that no write has to set a timer."""
        clock, is_near_limit = self._environment.database.clock, self._environment.is_near_limit()
        if clock.now_ms >= self._idle_until_ms or (is_near_limit and not self._was_near_limit):
            self._active.update(dict.fromkeys(self.indexes.values()))
            self._idle_until_ms = END_OF_TIME_MS
        self._was_near_limit = is_near_limit
        self.builds.tick()
        self._resume()
        visited = list(self._active)
        self._uncounted |= self._active
        self._active.clear()
        for index in visited:
            size_bytes = sum([each.bitmap_bytes() for each in index.contents.structures])
            self._all_bitmap_bytes += size_bytes - self._bitmap_bytes.get(index, 0)
            self._bitmap_bytes[index] = size_bytes
            if until_ms := index.idle_until_ms():
                self._idle_until_ms = min(self._idle_until_ms, until_ms)
            else:
                self._active[index] = None

    def _busy(self) -> list[Index]:
        return [index for index in self._active if index.has_work()]

    def _work(self) -> Iterator[None]:
        try:
            while busy := self._busy():
                for index in busy:
                    if not index.is_dropped:
                        index.work()
                        yield
        finally:
            self._is_working = False
