"""Evicts keys while memory use exceeds `maxmemory`.

The eviction work per request is bounded: about 500 microseconds at the default `maxmemory-eviction-tenacity`
of 10. The request then runs even if memory is still over the limit, and the next request or cron tick
continues evicting. Each request evicts many keys and adds few, so memory use falls. The bound is a key count,
assuming 10 microseconds per key, so that the loop need not read the clock.

Source: https://redis.io/docs/latest/develop/reference/eviction/ and redis.conf on maxmemory-eviction-tenacity
"""

from __future__ import annotations

from functools import cache

from starling.cluster.engine.expiry import expire_batch, has_expired
from starling.cluster.engine.propagate import Propagation
from starling.cluster.replication.backlog import BLOCK_BYTES
from starling.cluster.server.memory_accounting import ESTIMATED_BYTES_MIN
from starling.cluster.server.server import Server
from starling.cluster.store.eviction import Evictor
from starling.cluster.store.footprint import estimated_bytes
from starling.cluster.store.values.signals import handle_signals

TENACITY_DEFAULT = 10
TENACITY_UNBOUNDED = 100
KEYS_PER_TENACITY = 5
KEYS_MIN = 16
GROWTH = 1.15
"""Each point of `maxmemory-eviction-tenacity` above the default multiplies the number of keys that one
request may evict by this factor.
"""

WRITTEN_BYTES_PER_KEY = 256
WRITTEN_KEYS_MAX = 2000
"""The cap on the extra eviction work that follows large writes, in keys per request.

The more bytes were written, the more keys a request may evict. With a fixed number of keys, large values
could arrive faster than small ones are evicted.
"""

BEHIND_SHARE = 32
"""Once earlier writes have left memory use more than maxmemory / BEHIND_SHARE over the limit, the latest ones
are paid for in full, whatever the work limit. Otherwise scripts or large values would outrun eviction.
"""
SIGNAL_KEYS = 4096

GROWN_BYTES_PER_EXPIRY = 8
"""Above `maxmemory`, growth by this much pays for one key of expiry. It is a small part of any key's size, so
the excess stays small even if expiry frees nothing, as for fields whose TTL was extended.
"""

AHEAD_BYTES, AHEAD_SHARE = 4096, 1024
"""Eviction frees up to AHEAD_BYTES more than needed, or maxmemory / AHEAD_SHARE if that is less. With small
keys, one memory check then makes room for several writes.
"""

ROOM_BYTES = 4 * AHEAD_BYTES
"""Memory use this far below `maxmemory` means that the node is not evicting."""

EVICTING_NS = 100_000_000
"""For this long after an eviction the node counts as evicting even if it has room. Estimates count overwrites
as growth, so an evicting node often finds room, and would then force a measurement every few writes.
"""

PARTIAL_BLOCKS_BYTES = 3 * BLOCK_BYTES
"""The replication stream's partly used blocks: the oldest, the newest and one that is being sent."""

IN_FLIGHT_BYTES = 8 * BLOCK_BYTES
"""The copies that a batch of writes has on its way from the client to the replicas. If a node that was not
evicting exceeds `maxmemory` by less than this, the cron decides, because it runs when the copies are gone.
"""

SAMPLED_MEMBERS = 5

LAZY_FREE_STEPS = 10
"""When memory is over `maxmemory` and deleted values still await lazy freeing, a request frees this many
batches of them instead of evicting keys. That takes about as long as the evictions would.
"""


class Eviction:
    """Keeps a node's memory use below `maxmemory` by evicting keys."""

    def __init__(self, server: Server, propagation: Propagation) -> None:
        self._server = server
        self._propagation = propagation
        self._evictor = Evictor(server.databases, server.options, server.random)
        self._headroom_bytes = self._headroom_until_ns = self._headroom_maxmemory = 0
        """These three attributes cache the last `maxmemory` check: the bytes that were still free, the time
        until which that figure may be used, and the `maxmemory` setting at the time.
        """
        self._full_at_dirty = -1
        """The value of the write counter `server.dirty` when eviction last ran out of keys and forced a
        memory measurement. No further measurement is forced until the counter changes, because only a write
        can have deleted data since.
        """
        self._had_room = False
        """Whether memory use has been well below `maxmemory` since it last seemed to exceed it. If so, it is
        measured before a key is evicted. A node that stays at the limit does not pay for that measurement.
        """
        self._evicting_until_ns = 0
        self._expired_until_ms = 0
        """The time at which no expired data was left. Nothing more expires within that millisecond."""
        self._must_recount = False
        self._over_after_expiry = 0
        self.has_more = False
        """True if run() stopped at its work limit with memory still over `maxmemory`."""

    def run(self) -> bool:
        """Evicts keys until memory is below the limit or the per-request work limit is reached.

        Returns False if memory is still over the limit and the policy finds nothing more to evict.
        """
        self._server.is_oom = not self._run(between_requests=False)
        return not self._server.is_oom

    def run_between_requests(self) -> None:
        """Like run(), for the cron, which runs while no batch of requests is in memory."""
        self._server.is_oom = not self._run(between_requests=True)

    def make_room(self) -> bool:
        """Evicts for a job that adds memory without a write. Returns False if that should wait for more."""
        server = self._server
        if self._propagation.depth or server.scripting.is_suspended or not server.limits_memory():
            return True
        self.run_between_requests()
        return not self.has_more

    def _run(self, between_requests: bool) -> bool:
        server = self._server
        memory, limit_bytes = server.memory, server.options.maxmemory
        if (
            memory.written_bytes < self._headroom_bytes
            and limit_bytes == self._headroom_maxmemory
            and server.clock.stopwatch_ns() < self._headroom_until_ns
        ):
            return True
        self.has_more, self._headroom_bytes = False, 0
        written_bytes, memory.written_bytes = memory.written_bytes, 0
        if server.loading or not server.limits_memory():
            return True
        if limit_bytes != self._headroom_maxmemory:
            self._had_room = False
            memory.recount()  # At startup, the last measurement may include the loader's buffers.
        over = memory.limited_bytes() - limit_bytes
        is_paused = over > 0 and (server.paused(writes=True) or server.replication.aof_failed)
        if over > 0 and self._had_room:
            over = self._confirm(between_requests)
        if memory.cached_until_ns < self._evicting_until_ns:
            memory.freed(0)  # keeps the measurement for longer
        elif over < -ROOM_BYTES:
            self._had_room = True
        if over > 0 and not is_paused:
            over = self._free_timed(over, written_bytes)
            if over > 0 and not self.has_more and server.dirty != self._full_at_dirty:
                self._full_at_dirty = server.dirty
                memory.recount()
                over = memory.limited_bytes() - limit_bytes
        if (over > 0) != bool(server.statistics.memory_exceeded_since_ms):
            server.statistics.exceeds_memory(over > 0, server.clock.monotonic_ms())
        self._headroom_bytes = min(-over, ESTIMATED_BYTES_MIN)
        self._headroom_until_ns, self._headroom_maxmemory = memory.cached_until_ns, limit_bytes
        return over <= 0 or self.has_more or is_paused or self._awaits_hand_over()

    def _held_slots(self) -> int:
        core = self._server.core
        return 0 if core is None else core.slot_map.held_slots

    def _awaits_hand_over(self) -> bool:
        """Returns whether the keys to evict may all be in slots that are about to leave this node."""
        server = self._server
        if server.options.maxmemory_policy == "noeviction" or not self._held_slots():
            return False
        return not server.host.migrations.is_hand_over_overdue

    def _confirm(self, between_requests: bool) -> int:
        """Returns the bytes over `maxmemory` before eviction starts, ruling out merely apparent growth."""
        server = self._server
        server.memory.recount()  # The estimate also counts writes that replace data.
        over = server.memory.limited_bytes() - server.options.maxmemory
        if server.primary_side.links:
            over -= PARTIAL_BLOCKS_BYTES
            if not between_requests and over <= IN_FLIGHT_BYTES:
                return min(over, 0)
        self._had_room = False
        return over

    def _free_timed(self, over: int, written_bytes: int) -> int:
        """Calls _free(), and reports its duration to the latency monitor if that is on."""
        server = self._server
        if not server.options.latency_monitor_threshold:
            return self._free(over, written_bytes, is_timed=False)
        began_ns, frees_lazily = server.clock.stopwatch_ns(), bool(server.lazy_free)
        over = self._free(over, written_bytes, is_timed=True)
        spent_ns = server.clock.stopwatch_ns() - began_ns
        server.record_latency("eviction-cycle", spent_ns)
        if frees_lazily:
            server.record_latency("eviction-lazyfree", spent_ns)
        return over

    def _expire(self, over: int, limit: int, grown_bytes: int) -> int:
        """Deletes expired data, which must all be gone before a live key is evicted or a write is refused.
        Returns the bytes still over `maxmemory`.

        Writes are accepted meanwhile, so the work increases with the memory that they have added.
        """
        server = self._server
        if server.active_expiry and has_expired(server):
            if self._must_recount and server.options.maxmemory == self._headroom_maxmemory:
                grown_bytes = max(grown_bytes, over - self._over_after_expiry)
            self._must_recount = True
            batch, goal = min(limit, WRITTEN_KEYS_MAX), max(0, over - grown_bytes)
            for _ in range(1 + grown_bytes // (GROWN_BYTES_PER_EXPIRY * batch)):
                expire_batch(server, self._propagation, batch)
                self.has_more = has_expired(server)
                self._over_after_expiry = server.memory.limited_bytes() - server.options.maxmemory
                if not self.has_more or self._over_after_expiry <= goal:
                    break
            if self.has_more:
                return over
        self._expired_until_ms = server.clock.now_ms
        if not self._must_recount:
            return over
        self._must_recount = False
        server.memory.recount()
        return min(over, server.memory.limited_bytes() - server.options.maxmemory)

    def _free(self, over: int, written_bytes: int, is_timed: bool) -> int:
        """Evicts keys to free the `over` bytes by which memory use exceeds `maxmemory`, within the
        per-request work limit. Returns the estimated bytes still over the limit.
        """
        server = self._server
        assert not (self._propagation.depth or server.scripting.is_suspended), "Eviction inside a request"
        options = server.options
        limit = evictions_max(options.maxmemory_eviction_tenacity)
        limit = max(limit, min(written_bytes // WRITTEN_BYTES_PER_KEY, WRITTEN_KEYS_MAX))
        if server.clock.now_ms != self._expired_until_ms:
            over = self._expire(over, limit, written_bytes)
            if over <= 0 or self.has_more:
                return over
        # Values queued for lazy freeing still count as used memory, so free them before evicting any key.
        if server.lazy_free:
            self.has_more = True
            for _ in range(LAZY_FREE_STEPS):
                server.lazy_free.step()
            return over
        if server.import_stage.name:
            return over  # The source's stream may still change any key.
        wanted = over + min(AHEAD_BYTES, options.maxmemory // AHEAD_SHARE)
        is_behind = over - written_bytes > options.maxmemory // BEHIND_SHARE
        owed = written_bytes if is_behind and options.maxmemory == self._headroom_maxmemory else 0
        command = b"UNLINK" if options.lazyfree_lazy_eviction else b"DEL"
        propagates = server.propagates()
        freed = size = count = 0
        self._evictor.begin(server.clock.monotonic_ms())
        # The target of a hand-over gets no more deletions, so an evicted key would come back there.
        self._evictor.spared_slots = self._held_slots() if server.slot_state.holds_writes else 0
        while (freed < over or freed + size <= wanted) and (count < limit or freed < owed):
            victim = self._evictor.choose()
            if victim is None:
                break
            database, key = victim
            began_ns = server.clock.stopwatch_ns() if is_timed else 0
            size = estimated_bytes(key, database.delete_stored(key), SAMPLED_MEMBERS)
            if is_timed and (spent_ns := server.clock.stopwatch_ns() - began_ns) >= 1_000_000:
                server.record_latency("eviction-del", spent_ns)
            freed += size
            count += 1
            if not count % SIGNAL_KEYS:
                handle_signals()
            server.key_changed(database.index, key, b"evicted")
            if propagates:
                self._propagation.add(database.index, [command, key])
        server.memory.freed(freed)
        if count and server.memory.cached_until_ns:
            self._evicting_until_ns = server.clock.stopwatch_ns() + EVICTING_NS
        server.statistics.evicted_keys += count
        if self._propagation.pending:
            self._propagation.flush(together=False)
        self.has_more = freed < over and count >= limit
        return over - freed


@cache
def evictions_max(tenacity: int) -> int:
    """Returns how many keys one request may evict at the given `maxmemory-eviction-tenacity` (0 to 100)."""
    if tenacity >= TENACITY_UNBOUNDED:
        return 1 << 62
    points = min(tenacity, TENACITY_DEFAULT)
    growth = GROWTH ** max(0, tenacity - TENACITY_DEFAULT)
    return max(KEYS_MIN, int(KEYS_PER_TENACITY * points * growth))
