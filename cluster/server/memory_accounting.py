"""Memory accounting: computes `used_memory`, the figure that `maxmemory` limits.

The figure must grow with the process, or `maxmemory` would not protect the machine. It must also shrink when
keys are deleted, or eviction would never stop. RSS does not shrink, because allocators keep freed memory
for reuse. So `used_memory` is the live bytes of Python's object allocator and of malloc, minus their value at
startup. The interpreter and Starling's code are thus excluded, like the code of redis-server;
`used_memory_rss` includes them.

The Lua heap is excluded, as in Redis, because eviction cannot shrink it. So are each database's fixed
per-slot tables (a quarter of a megabyte), which would cause all keys to be evicted under a small `maxmemory`.

The C libraries of macOS and Alpine report nothing to the pure-Python build. Their part is then added up from
the buffers and from each database's ledger of key sizes (store/ledger.py).

Buffers for peers, clients and the AOF are part of `used_memory` but do not count toward `maxmemory`.
Otherwise a slow replica would cause evictions, and each eviction would add another write to its buffer.
Pending TLS handshakes do not count either, so that unauthenticated clients cannot cause eviction.

In the pure-Python build a measurement takes milliseconds with a million keys, and even the compiled build's
costs more than a write. The process therefore caches it, and estimates for writes and evictions are added in
between. Deletions show up only in the next measurement, so one is forced before a write is rejected, and
after a flush.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple, Protocol

from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.observer import KeyObserver

ESTIMATED_BYTES_MIN = 64 << 10
ESTIMATED_SHARE = 16
"""Between memory measurements, growth is estimated from the size of writes. A new measurement is forced once
that estimate exceeds ESTIMATED_BYTES_MIN + (the memory that counts toward `maxmemory`) / ESTIMATED_SHARE.

The estimate is too high when writes overwrite data, because it counts all their bytes as new. If it could
grow without limit, keys would be evicted needlessly.
"""

UNCOUNTED_TABLES_BYTES_MAX = 5 << 20
"""Each database has fixed-size tables with an entry per hash slot. They are excluded from `used_memory` up to
this total, which covers the default 16 databases. With thousands of databases they must count, or the process
would far exceed `maxmemory`.
"""

RECOUNTS_AHEAD_NS = 1_000_000_000
"""The burst allowance of the rate limit on forced memory measurements, which are expensive. On average,
recount() may measure only as often as the periodic measurements do. It may, however, use one second's quota
at once.
"""

CACHE_TIME_FACTOR = 20
"""A measurement of memory usage is cached for this many times as long as it took, which limits measuring to
5% of the time.
"""

EVICTING_BYTES_PER_NS = 6
EVICTING_CACHE_NS_MAX = 10_000_000
"""A node that evicts asks for its memory use on most writes, so it keeps a measurement longer: by 1 ms for
every 6 MB in use, up to this time. The writes of that time are a small share of the data.
"""

LEDGER_WORK_NS = 1_000_000
"""How long one measurement may spend on large collections whose size in the ledger is out of date."""

CHARGED_NS_MIN, CHARGED_NS_MAX = 25_000, 10_000_000
"""The time spent on buffers and ledgers extends the cache time, up to a limit between these two. The limit is
twice the recent times, and halves in about ten cheap measurements. A sudden rise usually means that the
process waited for a CPU. That must not freeze `used_memory`, since no estimate covers an index build.
"""

WRITE_BYTES = 160
"""An upper bound on the memory that a write needs beyond its arguments' bytes: the key's entry, hash table
space and Python object headers.
"""


class Allocated(NamedTuple):
    """A measurement of allocated memory: `small_bytes` is in use in Python's object allocator, and
    `large_bytes` in malloc.

    While a measurement is cached, Host.allocated() returns the same instance.
    """

    small_bytes: int
    large_bytes: int
    handshake_bytes_max: int = 0
    """An upper bound on the bytes that belong to pending TLS handshakes."""
    cached_until_ns: int = 0
    """The monotonic time in nanoseconds until which this memory measurement is reused, unless a new one is
    forced.
    """
    includes_native_libraries: bool = True
    """Whether the measured malloc total, `large_bytes`, includes the allocations of Lua and OpenSSL."""
    has_large_bytes: bool = True
    """False if malloc cannot be measured on this system, so that `large_bytes` is always 0."""
    small_blocks: int = 0
    """The number of allocations that make up `small_bytes`."""
    is_running_total: bool = False
    """Whether measuring takes constant time, as with the slab allocator. Only that reports the next two."""
    fragmented_bytes: int = 0
    """The memory that defragmentation would free if it could move every allocation."""
    dirty_bytes: int = 0
    """The free pages that have not been returned to the operating system yet."""


class CountsMemory(Protocol):
    def allocated(self, *, force: bool = False) -> Allocated: ...


class MemoryAccounting:
    """Computes a node's `used_memory` from periodic allocator measurements, plus estimates for the writes in
    between.

    The `waiting_bytes` callback returns the size of the buffers that do not count, and `lua_bytes` that of
    the Lua heap. `buffer_bytes` returns the size of all buffers, for systems that cannot measure malloc.
    """

    def __init__(
        self,
        host: CountsMemory,
        clock: Clock,
        databases: Sequence[Keyspace],
        waiting_bytes: Callable[[], int] = lambda: 0,
        lua_bytes: Callable[[], int] = lambda: 0,
        buffer_bytes: Callable[[], int] = lambda: 0,
    ) -> None:
        self._host = host
        self._clock = clock
        self._databases = databases
        self._waiting_bytes = waiting_bytes
        self._lua_bytes = lua_bytes
        self._buffer_bytes = buffer_bytes
        self._excluded_bytes = self._recounts_paid_ns = 0
        self._charged_ns_max = CHARGED_NS_MIN
        self._start = self._counted = host.allocated()
        if not self._start.has_large_bytes:
            for each in databases:
                each.ledger_bytes()
            self._start = self._counted = host.allocated(force=True)
        self.cached_until_ns = self._counted.cached_until_ns
        """The monotonic time in nanoseconds at which the cached memory measurement expires. Until then,
        used_bytes() changes only by the estimates for writes and evictions, unless those grow large.
        """
        self._estimated_bytes, self._estimated_bytes_max = 0, ESTIMATED_BYTES_MIN
        self._counted_bytes = 0
        self.peak_bytes = 0
        self.written_bytes = 0
        """The estimated bytes written since the eviction code last reset this counter."""

    def used_bytes(self) -> int:
        """Returns `used_memory`: the last measurement, refreshed if due, plus estimated changes since."""
        is_imprecise = self._estimated_bytes > self._estimated_bytes_max
        if is_imprecise or self._clock.stopwatch_ns() >= self.cached_until_ns:
            # A measurement that was cached for another caller may include buffers that have drained since.
            self._use_measurement(self._host.allocated(force=is_imprecise or self.cached_until_ns > 0))
        used = max(0, self._counted_bytes + self._estimated_bytes)
        self.peak_bytes = max(self.peak_bytes, used)
        self._estimated_bytes_max = (
            ESTIMATED_BYTES_MIN + max(0, used - self._excluded_bytes) // ESTIMATED_SHARE
        )
        return used

    def reported_bytes(self) -> int:
        """Like used_bytes(), for INFO. It contains no estimate if measuring is cheap."""
        if self._counted.is_running_total:
            self._use_measurement(self._host.allocated(force=True))
        return self.used_bytes()

    def reported_waiting_bytes(self) -> int:
        """Returns `mem_not_counted_for_evict`. Call it after reported_bytes(), which may have measured it."""
        if self._counted.is_running_total:
            return self._excluded_bytes - self._counted.handshake_bytes_max
        return self._waiting_bytes()

    def active_bytes(self, used_bytes: int, resident_bytes: int) -> int:
        """Returns `allocator_active`: used plus fragmented memory, or RSS if the allocator cannot say."""
        counted = self._counted
        return used_bytes + counted.fragmented_bytes if counted.is_running_total else resident_bytes

    def recount(self) -> None:
        """Measures the memory now, unless forced measurements have recently used too much CPU time."""
        now_ns = self._clock.stopwatch_ns()
        if self._recounts_paid_ns < now_ns + RECOUNTS_AHEAD_NS:
            self._use_measurement(self._host.allocated(force=True))
            self._recounts_paid_ns = max(0, self._recounts_paid_ns - now_ns) + self.cached_until_ns

    def _use_measurement(self, counted: Allocated) -> None:
        """Recomputes used memory from a new allocator measurement, `counted`, and resets the estimate of
        changes since the previous one. Does nothing if that measurement is already in use.
        """
        if counted is self._counted:
            return
        self._counted, self.cached_until_ns = counted, counted.cached_until_ns
        self._estimated_bytes = 0
        start_ns = self._clock.stopwatch_ns()
        self._excluded_bytes = self._waiting_bytes() + counted.handshake_bytes_max
        tables = sum([each.fixed_bytes() for each in self._databases])
        if counted.has_large_bytes:
            lua = self._lua_bytes() if counted.includes_native_libraries else 0
            large = counted.large_bytes - self._start.large_bytes - lua
            observer = self._databases[0].ledger if self._databases else None
            if isinstance(observer, KeyObserver) and not counted.includes_native_libraries:
                large += observer.native_bytes()
        else:
            large = self._add_up_large_bytes() + tables
        large -= min(tables, UNCOUNTED_TABLES_BYTES_MAX)
        self._counted_bytes = counted.small_bytes - self._start.small_bytes + large
        if self.cached_until_ns:  # Thousands of slow clients take milliseconds to measure.
            took_ns = min(self._clock.stopwatch_ns() - start_ns, self._charged_ns_max)
            self.cached_until_ns += CACHE_TIME_FACTOR * took_ns
            limit_ns = max(CHARGED_NS_MIN, 2 * took_ns, self._charged_ns_max * 15 // 16)
            self._charged_ns_max = min(limit_ns, CHARGED_NS_MAX)

    def _add_up_large_bytes(self) -> int:
        """Returns the malloc'd bytes of the keys and buffers."""
        total = self._buffer_bytes()
        for database in self._databases:
            size = database.ledger_bytes()
            ledger, until_ns = database.sizes(), self._clock.stopwatch_ns() + LEDGER_WORK_NS
            if ledger is not None and ledger.measure_next(database.slots):
                while self._clock.stopwatch_ns() < until_ns and ledger.measure_next(database.slots):
                    pass
                size = database.ledger_bytes()
            total += size
        return total

    def limited_bytes(self) -> int:
        """Returns the part of used memory that counts toward `maxmemory`.

        The buffers and pending TLS handshakes are subtracted. Used memory is based on the
        last measurement, so the sizes subtracted are those at that measurement, even if the buffers have
        drained since.
        """
        return self.used_bytes() - self._excluded_bytes

    def wrote(self, argv: Sequence[bytes]) -> None:
        """Adds a write's size, before it runs, to the estimated growth since the last measurement."""
        size = WRITE_BYTES
        for arg in argv:
            size += len(arg)
        self.allocated(size)

    def allocated(self, size: int) -> None:
        """Adds to the estimated growth since the last measurement."""
        self._estimated_bytes += size
        self.written_bytes += size

    def freed(self, count: int) -> None:
        """Lowers the `used_memory` estimate by `count` bytes evicted since the last measurement."""
        self._estimated_bytes -= count
        if self._counted.cached_until_ns:
            extra_ns = min(self._counted_bytes // EVICTING_BYTES_PER_NS, EVICTING_CACHE_NS_MAX)
            self.cached_until_ns = max(self.cached_until_ns, self._counted.cached_until_ns + extra_ns)
