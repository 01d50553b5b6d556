"""Room for what is to be written: evicts keys while memory is over maxmemory.

What one request has to wait for is bounded: about 500 microseconds of evictions at the default
maxmemory-eviction-tenacity of 10. It then runs although memory is still over, and the next request and the
next tick go on; as each evicts many keys and adds few, memory comes down. Time is not read here, so the
bound is a number of keys, at 10 microseconds each.

Source: https://redis.io/docs/latest/develop/reference/eviction/ and redis.conf on maxmemory-eviction-tenacity
"""

from __future__ import annotations

from functools import cache

from starling.cluster.engine.propagate import Propagation
from starling.cluster.server.memory_accounting import ESTIMATED_BYTES_MIN
from starling.cluster.server.server import Server
from starling.cluster.store.eviction import Evictor
from starling.cluster.store.footprint import estimated_bytes

TENACITY_DEFAULT = 10
TENACITY_UNBOUNDED = 100
KEYS_PER_TENACITY = 5
KEYS_MIN = 16
GROWTH = 1.15
"""By which each point of tenacity above the default multiplies the bound."""

WRITTEN_BYTES_PER_KEY = 256
WRITTEN_KEYS_MAX = 2000
"""After a large write up to so many keys may go, or large values would come faster than small ones leave."""

AHEAD_BYTES, AHEAD_SHARE = 4096, 1024
"""Where keys are small, about so much more is evicted than is over, or this share of maxmemory if that is
less: then several writes have room, and memory is looked at once for all of them."""

SAMPLED_MEMBERS = 5

LEFTOVER_STEPS = 10
"""Of what keys have left behind, a request gives up so much, which takes as long as its evictions would."""


class Eviction:
    """Keeps one node's memory below its maxmemory."""

    def __init__(self, server: Server, propagation: Propagation) -> None:
        self._server = server
        self._propagation = propagation
        self._evictor = Evictor(server.databases, server.options, server.random)
        self._spare_bytes = self._spare_until_ns = self._spare_below_bytes = 0
        """What was free at the latest look, until when the count of it holds, and below which maxmemory."""
        self._full_at_dirty = -1
        """The count of changes when memory was last found full: any since may have made room."""
        self.has_more = False
        """Whether memory was over at the end of make(), and can be brought down further."""

    def make(self) -> bool:
        """Evicts what it must, as far as one request may; False when memory stays over and the policy leaves
        nothing to evict."""
        server = self._server
        gauge, limit_bytes = server.memory, server.options.maxmemory
        if (
            gauge.written_bytes < self._spare_bytes
            and limit_bytes == self._spare_below_bytes
            and server.clock.stopwatch_ns() < self._spare_until_ns
        ):
            return True
        self.has_more, self._spare_bytes = False, 0
        written_bytes, gauge.written_bytes = gauge.written_bytes, 0
        if server.loading or not server.limits_memory():
            return True
        over = gauge.limited_bytes() - limit_bytes
        is_paused = server.paused(writes=True)
        if over > 0 and not is_paused:
            over = self._free(over, written_bytes)
            if over > 0 and not self.has_more and server.dirty != self._full_at_dirty:
                self._full_at_dirty = server.dirty
                gauge.recount()
                over = gauge.limited_bytes() - limit_bytes
        if (over > 0) != bool(server.statistics.memory_exceeded_since_ms):
            server.statistics.exceeds_memory(over > 0, server.clock.now_ms)
        self._spare_bytes = min(-over, ESTIMATED_BYTES_MIN)
        self._spare_until_ns, self._spare_below_bytes = gauge.kept_until_ns, limit_bytes
        return over <= 0 or self.has_more or is_paused

    def _free(self, over: int, written_bytes: int) -> int:
        """Memory is so many bytes over its limit; by how many it is afterwards, as estimated."""
        server = self._server
        options = server.options
        if server.lazy_free:  # they count until they have gone, and no key has to go for them
            self.has_more = True
            for _ in range(LEFTOVER_STEPS):
                server.lazy_free.step()
            return over
        most = evictions_max(options.maxmemory_eviction_tenacity)
        most = max(most, min(written_bytes // WRITTEN_BYTES_PER_KEY, WRITTEN_KEYS_MAX))
        wanted = over + min(AHEAD_BYTES, options.maxmemory // AHEAD_SHARE)
        word = b"UNLINK" if options.lazyfree_lazy_eviction else b"DEL"
        propagates = server.propagates()
        freed = size = count = 0
        self._evictor.begin(server.clock.now_ms)
        while (freed < over or freed + size <= wanted) and count < most:
            victim = self._evictor.choose()
            if victim is None:
                break
            database, key = victim
            size = estimated_bytes(key, database.delete_stored(key), SAMPLED_MEMBERS)
            freed += size
            count += 1
            server.key_changed(database.index, key, b"evicted")
            if propagates:
                self._propagation.add(database.index, [word, key])
        server.memory.freed(freed)
        server.statistics.evicted_keys += count
        if self._propagation.pending:
            self._propagation.flush(together=False)
        self.has_more = freed < over and count == most
        return over - freed


@cache
def evictions_max(tenacity: int) -> int:
    """How many keys one request may evict at a maxmemory-eviction-tenacity of 0 to 100."""
    if tenacity >= TENACITY_UNBOUNDED:
        return 1 << 62
    points = min(tenacity, TENACITY_DEFAULT)
    growth = GROWTH ** max(0, tenacity - TENACITY_DEFAULT)
    return max(KEYS_MIN, int(KEYS_PER_TENACITY * points * growth))
