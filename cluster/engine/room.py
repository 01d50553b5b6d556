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
from starling.cluster.server.context import Server
from starling.cluster.store.eviction import Evictor
from starling.cluster.store.footprint import estimated_bytes
from starling.cluster.store.keyspace import Keyspace

TENACITY_DEFAULT = 10
TENACITY_UNBOUNDED = 100
KEYS_PER_TENACITY = 5
KEYS_MIN = 16
GROWTH = 1.15
"""By which each point of tenacity above the default multiplies the bound."""

WRITTEN_BYTES_PER_KEY = 256
WRITTEN_KEYS_MAX = 2000
"""After a large write up to so many keys may go, or large values would come faster than small ones leave."""

SAMPLED_MEMBERS = 5

LEFTOVER_STEPS = 10
"""Of what keys have left behind, a request gives up so much, which takes as long as its evictions would."""


class Room:
    """Keeps one node's memory below its maxmemory."""

    def __init__(self, server: Server, propagation: Propagation) -> None:
        self._server = server
        self._propagation = propagation
        self._evictor = Evictor(server.databases, server.options, server.random)
        self.has_more = False
        """Whether memory was over at the end of make(), and can be brought down further."""

    def make(self) -> bool:
        """Evicts what it must, as far as one request may; False when memory stays over and the policy leaves
        nothing to evict."""
        self.has_more = False
        server = self._server
        options = server.options
        written_bytes, server.gauge.written_bytes = server.gauge.written_bytes, 0
        if server.loading or not server.limits_memory():
            return True
        over = server.gauge.limited_bytes() - options.maxmemory
        if (over > 0) != bool(server.statistics.memory_exceeded_since_ms):
            server.statistics.exceeds_memory(over > 0, server.clock.now_ms)
        if over <= 0 or (not server.lets_read and server.paused(writes=True)):
            return True
        if server.leftovers:  # they count until they have gone, and no key has to go for them
            self.has_more = True
            for _ in range(LEFTOVER_STEPS):
                server.leftovers.step()
            return True
        self._evictor.begin(server.clock.now_ms)
        left = evictions_max(options.maxmemory_eviction_tenacity)
        left = max(left, min(written_bytes // WRITTEN_BYTES_PER_KEY, WRITTEN_KEYS_MAX))
        while over > 0 and left > 0:
            victim = self._evictor.choose()
            if victim is None:
                break
            database, key = victim
            over -= self._evict(database, key)
            left -= 1
        if self._propagation.pending:
            self._propagation.flush(together=False)
        self.has_more = over > 0 and left <= 0
        return over <= 0 or left <= 0

    def _evict(self, database: Keyspace, key: bytes) -> int:
        """Removes a key; how many bytes that should free."""
        server = self._server
        entry = database.evict(key)
        size = estimated_bytes(key, entry, SAMPLED_MEMBERS)
        server.gauge.freed(size)
        server.statistics.evicted_keys += 1
        server.touched(database.index, key, b"evicted")
        word = b"UNLINK" if server.options.lazyfree_lazy_eviction else b"DEL"
        self._propagation.add(database.index, [word, key])
        return size


@cache
def evictions_max(tenacity: int) -> int:
    """How many keys one request may evict at a maxmemory-eviction-tenacity of 0 to 100."""
    if tenacity >= TENACITY_UNBOUNDED:
        return 1 << 62
    points = min(tenacity, TENACITY_DEFAULT)
    growth = GROWTH ** max(0, tenacity - TENACITY_DEFAULT)
    return max(KEYS_MIN, int(KEYS_PER_TENACITY * points * growth))
