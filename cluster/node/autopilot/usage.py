"""Measures a node's memory and load for the coordinator, without pausing its clients.

The method depends on cluster-balance:

- With `memory`, a primary *sweeps* all its keys, 64 per step, because a sample would miss large values. It
  then pauses ten times as long, unless most keys vanish. It starts again if keys have changed, or once a
  minute while hash fields have TTLs.
- With `load`, it samples the slots' CPU counters six times per window, and clips a sudden rise, which is
  usually a wait for a CPU.
- Otherwise it reads `used_memory` once a second. With `maxmemory` and at most 2,000 keys it also sweeps,
  since that figure is then mostly overhead.

Whole databases count as part of HOME_SLOT.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Generator, Iterable, Iterator

from starling.cluster.core.core import Core
from starling.cluster.node.autopilot.slot_choice import ShardSlots, summarize
from starling.cluster.node.autopilot.slot_load import SAMPLES_PER_WINDOW, SlotLoad
from starling.cluster.node.autopilot.slot_sizes import measure_slot
from starling.cluster.node.migration.atomic.admission import evictable_share
from starling.cluster.node.migration.atomic.manager import Migrations
from starling.cluster.node.os.cgroup import cgroup_memory
from starling.cluster.node.persistence.snapshots.rdb import RdbPersistence
from starling.cluster.node.runtime.background import Background
from starling.cluster.node.world import World
from starling.cluster.server.migration.slot_keys import slot_counter, used_databases
from starling.cluster.server.server import Server
from starling.protocol.gossip import slotset
from starling.protocol.gossip.usage import METRICS, Metric, Usage, Weights
from starling.protocol.keyslot import SLOTS
from starling.protocol.spread import HOME_SLOT

INTERVAL_MS = 1000
"""The shortest time between two measurements of one kind."""
SWEEP_PAUSE_FACTOR = 10
"""The pause after a sweep is this many times as long as the sweep. Background jobs get a quarter of the time,
so sweeps take at most 2.3% of it.
"""
QUIET_MS = 3 * INTERVAL_MS
"""Once the data has been the same for so long, the meter checks its timers only once per INTERVAL_MS."""
UNCHANGED_MS = 60_000
"""How long `used_memory` and hashes with field TTLs are assumed to stay the same without a write."""
EXACT_KEYS_MAX = 2000
"""With so few keys, `used_memory` is mostly overhead and a sweep is cheap."""
FLUSHED_KEYS_MIN = 100
"""Fewer keys come and go all the time, and their sweep is never far away."""
IMPORT_NOTICED_MS = 5000
"""The meter sees the slots of an import within this time of its end, even if the cron runs late."""
CACHE_SHARE_MIN = 0.5
"""A node counts as a cache if its policy may evict this share of its keys."""
CGROUP_INTERVAL_MS = 5000
LOAD_WINDOW_SETTLES = 3
REST_SETTLES = 30
"""The time over which load is averaged, and for which a moved slot rests, in units of cluster-settle-ms."""


class UsageMeter:
    """Keeps the node's Usage current. Only a primary measures single slots, and only as cluster-balance
    needs.

    A *sweep* measures the memory of every owned slot in the background. It is repeated while the keys change.
    `sizes` has the latest known bytes of non-empty slots, from sweeps and from the Mover.
    """

    def __init__(
        self,
        world: World,
        server: Server,
        core: Core,
        rdb: RdbPersistence,
        migrations: Migrations,
        background: Background,
    ) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._rdb = rdb
        self._migrations = migrations
        self._background = background
        self._metric = Metric.SLOTS
        self._owned = 0
        self._spread = server.spread
        self.sizes: dict[int, int] = {}
        self._load = SlotLoad()
        self._weights: Weights | None = None
        self._rests: deque[tuple[int, int]] = deque()
        """The time and the slot bitmap of each recent import, oldest first."""
        self._needed: tuple[int, int] = (0, 0)
        """Usage.needed_bytes, and when it was set."""
        self._used_bytes = self._cgroup_bytes = self._cgroup_due_ms = 0
        self._counted: tuple[int, object] = (0, None)
        """When `_used_bytes` was read, and the version of the data then."""
        self._unswept = 0
        """The bitmap of the owned slots that no sweep has measured."""
        self._imported_bytes = 0
        """What those slots held on their previous owner."""
        self._is_sweeping = False
        self._sweep_due_ms = 0
        self._swept_version: object = None
        self._drift_bytes = 0
        self._keys = 0
        """The number of keys at the last tick."""
        self._usage = Usage()
        self._inputs: tuple[object, ...] = ()
        self._changed_ms = self._updated_ms = 0

    def usage(self) -> Usage:
        self._follow_changes()
        keys = self._key_count()
        data_bytes = sum(self.sizes.values()) + self._imported_bytes if self._sweeps() else 0
        if keys and (self._unswept or not self._sweeps()):
            data_bytes = max(data_bytes, self._used_bytes - self._server.replication.stream_bytes())
        return Usage(
            keys,
            data_bytes,
            self._used_bytes,
            self._limit_bytes(),
            self._metric,
            self._weights,
            self._needed[0],
        )

    def _key_count(self) -> int:
        return sum(map(len, self._server.databases))

    def _limit_bytes(self) -> int:
        """Returns the memory within which moves must keep this node, or 0. A cache makes room by itself."""
        maxmemory = self._server.options.maxmemory
        if self._cgroup_bytes and not 0 < maxmemory <= self._cgroup_bytes:
            return self._cgroup_bytes
        return 0 if evictable_share(self._server) >= CACHE_SHARE_MIN else maxmemory

    def slots(self) -> ShardSlots:
        """Returns what is known about the owned slots. The mappings stay current."""
        self._follow_changes()
        weights = self._load.averages if self._metric is Metric.LOAD else self.sizes
        resting = frozenset(slot for _, slots in self._rests for slot in slotset.to_slots(slots))
        is_home = self._spread.has_whole and slotset.contains(self._owned, HOME_SLOT)
        return ShardSlots(self._owned, weights, self.sizes, resting, is_home)

    def record_misfit(self, size_bytes: int) -> None:
        """Notes that a move failed for lack of this much room, so that the coordinator does not repeat it."""
        self._needed = size_bytes, self._world.now_ms()
        self._summarize()

    def tick(self) -> Usage:
        """Runs the measurements that are due, and returns the result."""
        now_ms, options = self._world.now_ms(), self._server.options
        inputs = (
            self._server.dirty, self._key_count(), self._core.me.owned, self._weights, self._needed,
            self._is_sweeping, options.cluster_balance, options.maxmemory, options.maxmemory_policy,
            self._server.spread,
        )  # fmt: skip
        if inputs != self._inputs or options.cluster_balance == "load":
            self._inputs, self._changed_ms = inputs, now_ms
        if now_ms < self._changed_ms + QUIET_MS or now_ms >= self._updated_ms + INTERVAL_MS:
            self._update(now_ms)
            self._usage, self._updated_ms = self.usage(), now_ms
        return self._usage

    def _update(self, now_ms: int) -> None:
        self._follow_changes()
        settle_ms = self._server.options.cluster_settle_ms
        rested_ms = now_ms - max(REST_SETTLES * settle_ms, INTERVAL_MS)
        if self._needed[0] and self._needed[1] <= rested_ms:
            self._needed = 0, 0
        if self._rests and self._rests[0][0] <= rested_ms:
            self._rests.popleft()
            self._summarize()
        if now_ms >= self._cgroup_due_ms:
            cgroup, self._cgroup_due_ms = cgroup_memory(self._world.files), now_ms + CGROUP_INTERVAL_MS
            self._cgroup_bytes = cgroup.limit_bytes if cgroup is not None else 0
        if now_ms - self._counted[0] >= INTERVAL_MS:
            self._count_memory(now_ms)
        if self._metric is Metric.LOAD and self._owned:
            period_ms = max(LOAD_WINDOW_SETTLES * settle_ms // SAMPLES_PER_WINDOW, INTERVAL_MS)
            if self._load.sample(self._server.slot_stats.cpu_ns, now_ms, period_ms):
                self._summarize()
        self._notice_flush(now_ms)
        if self._sweeps() and not self._is_sweeping and (self._unswept or now_ms >= self._sweep_due_ms):
            self._start_sweep()

    def _follow_changes(self) -> None:
        """Adjusts to other slots, spread databases or cluster-balance, so that no report describes an earlier
        state.
        """
        owned, spread = self._core.me.owned, self._server.spread
        metric = METRICS[self._server.options.cluster_balance]
        if owned == self._owned and metric is self._metric and spread == self._spread:
            return
        now_ms, gained = self._world.now_ms(), slotset.without(owned, self._owned)
        if metric is not self._metric or spread != self._spread:
            self._load, self._unswept, self._spread = SlotLoad(), owned, spread
        if metric is Metric.LOAD:
            self._load.own(owned, self._server.slot_stats.cpu_ns, now_ms)
        if lost := slotset.without(self._owned, owned):
            for slot in slotset.to_slots(lost):
                self.sizes.pop(slot, None)
        self._note_imports(gained, now_ms)
        self._metric, self._owned, self._unswept = metric, owned, (self._unswept | gained) & owned
        self._needed = 0, 0
        if not self._unswept:
            self._imported_bytes = 0
        self._count_memory(now_ms)
        self._summarize()

    def _note_imports(self, gained: int, now_ms: int) -> None:
        """Lets the gained slots rest if a migration has just brought them, and not a failover."""
        if not gained:
            return
        for task in self._migrations.imports_since(self._world.now_ms() - IMPORT_NOTICED_MS):
            if task.slots & gained:
                self._rests.append((now_ms, task.slots & gained))
                self._imported_bytes += task.memory_bytes if self._sweeps() else 0
                gained = slotset.without(gained, task.slots)
                if not gained:
                    return

    def _summarize(self) -> None:
        self._weights = None
        if self._metric is Metric.MEMORY and not self._unswept:
            self._weights = summarize(self.slots(), self._drift_bytes)
        elif self._metric is Metric.LOAD and self._load.is_known:
            self._weights = summarize(self.slots(), self._load.uncertainty)

    def _data_version(self) -> object:
        """Returns a value that changes when the keys do. A save resets `dirty`."""
        server = self._server
        expired = sum([each.expired for each in server.databases])
        # Nothing counts expired hash fields, so hashes with TTLs are assumed to change now and then.
        hashes = sum([len(each.field_expiry) for each in server.databases])
        period = self._world.now_ms() // UNCHANGED_MS if hashes else 0
        return server.dirty, self._rdb.last_save_ms, self._key_count(), expired, hashes, period

    def _count_memory(self, now_ms: int) -> None:
        """Reads `used_memory`, which takes milliseconds with a million keys."""
        version = self._data_version(), self._owned, self._limit_bytes(), bool(self._server.lazy_free)
        if version != self._counted[1] or now_ms - self._counted[0] >= UNCHANGED_MS:
            self._counted = now_ms, version
            is_needed = self._owned or self._limit_bytes()
            self._used_bytes = max(self._server.memory.limited_bytes(), 0) if is_needed else 0

    # Sweeps

    def _sweeps(self) -> bool:
        """Returns whether slots are measured. That serves only to move them."""
        return self._server.is_sharded and (
            self._metric is Metric.MEMORY
            or (self._server.options.maxmemory > 0 and self._key_count() <= EXACT_KEYS_MAX)
        )

    def _notice_flush(self, now_ms: int) -> None:
        """Distrusts the sizes once most keys are gone, as after FLUSHALL. The next sweep could be minutes
        away, and until then the coordinator would plan moves of data that no longer exists.
        """
        before, self._keys = self._keys, self._key_count()
        if self._metric is Metric.MEMORY and before - self._keys > max(self._keys, FLUSHED_KEYS_MIN):
            self._drift_bytes, self._sweep_due_ms = sum(self.sizes.values()), now_ms
            self._summarize()

    def _start_sweep(self) -> None:
        if self._owned and (self._unswept or self._data_version() != self._swept_version):
            self._is_sweeping = True
            self._background.add(self._sweep(self._unswept or self._owned))
        elif self._drift_bytes:
            self._drift_bytes = 0
            self._summarize()

    def _sweep(self, slots: int) -> Iterator[None]:
        world = self._world
        started_ms, version, is_repeated = world.now_ms(), self._data_version(), not self._unswept
        growth_bytes = 0
        try:
            for slot in self.with_keys(slotset.to_slots(slots)):
                before = self.sizes.get(slot, 0)
                growth_bytes += (yield from self.measure(slot)) - before
        finally:
            self._is_sweeping = False
            now_ms = world.now_ms()
            self._sweep_due_ms = now_ms + max(SWEEP_PAUSE_FACTOR * (now_ms - started_ms), INTERVAL_MS)
        if is_repeated:
            # Other shards report from other moments, so each figure may be off by a sweep's growth each way.
            self._swept_version, self._drift_bytes = version, 2 * abs(growth_bytes)
        self._unswept = slotset.without(self._unswept, slots)
        if not self._unswept:
            self._imported_bytes = 0
        self._summarize()

    def with_keys(self, slots: Iterable[int]) -> Iterator[int]:
        """Yields those of the slots that have keys, or had some when they were last measured."""
        count, has_whole = slot_counter(self._server.spread_databases()), self._spread.has_whole
        return (
            slot for slot in slots if slot in self.sizes or count(slot) or (has_whole and slot == HOME_SLOT)
        )

    def measure(self, slot: int) -> Generator[None, None, int]:
        """Measures a slot in steps, updates `sizes`, and returns its bytes."""
        size_bytes = 0
        for database in used_databases(self._server.databases):
            if self._server.is_spread(database.index):
                size_bytes += yield from measure_slot(database, slot)
            elif slot == HOME_SLOT:
                for table in filter(database.slot_count, range(SLOTS)):
                    size_bytes += yield from measure_slot(database, table)
        if size_bytes and slotset.contains(self._owned, slot):
            self.sizes[slot] = size_bytes
        else:
            self.sizes.pop(slot, None)
        return size_bytes
