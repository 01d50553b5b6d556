"""How much memory our data takes: used_memory.

What counts must grow with the process, or maxmemory protects nobody; and it must shrink when keys go, or
eviction would never find an end. Resident memory does the first and not the second: Python and the C
library keep freed memory for later use. So used_memory is what the two allocators have handed out and not
got back, less what they had handed out when the node was made: the interpreter and our code do not count,
as redis-server's own text does not, and used_memory_rss shows them.

Lua's heap does not count either, as in Redis: no eviction makes it smaller. Nor do a database's tables over
all slots, a quarter of a megabyte whatever it holds: under a small maxmemory all keys would go for them.

The C library counts its bytes. Python counts its small objects (512 bytes at the most) but not their sizes:
those come from a sample of the keys, which tells how many objects a key has and how large they are. The other
objects are those of code that was loaded since the start, and of clients; they are taken to be ordinary ones.

What waits for replicas, or for the append only file, is in memory too but does not count against maxmemory: a
slow replica would have keys evicted, and each eviction is one more write that waits for it. Nor do TLS
handshakes, which anybody can begin who reaches a port.

To count takes milliseconds at a million keys, so the process remembers its last count while a new one would
cost too great a share of its time. What has been written and evicted since is added as estimated, and
forgotten when the next count comes. What has been deleted is not known until then, so memory is counted out
of turn before a write is refused, and after a flush.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import islice
from random import Random
from typing import Protocol

from starling.cluster.store.clock import Clock
from starling.cluster.store.footprint import footprint_in
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.keyslot import key_slot

SMALL_OBJECT_BYTES = 56
"""An average small object that belongs to no key."""

SAMPLED_KEYS = 32
SLOT_TRIES = 4
"""Random slots looked into for each key that is wanted, before the database is asked for a sample: that comes
from few slots."""

SAMPLED_MEMBERS = 5
KEPT = 0.75
"""How much of the earlier samples' weight remains when new ones come: less by as much as there are more
objects now, which the earlier samples could not know."""

SAMPLE_AFTER_BLOCKS = 1024
SAMPLE_AFTER_COUNTS = 1000
"""The keys are sampled anew when the small objects are more or fewer by so many and a 64th, and now and then
in any case: evictions can exchange all keys for others while their number stays the same.
"""

ESTIMATED_BYTES_MIN = 64 << 10
ESTIMATED_SHARE = 16
"""Writes are taken to add all their bytes, though many replace what was there. So no more than this share of
what is used may be estimated, and a little, before memory is counted anew: else keys would be evicted for
nothing."""

UNCOUNTED_TABLES_BYTES_MAX = 5 << 20
"""Enough for the usual 16 databases. Those of thousands have to count, or maxmemory would not hold."""

RECOUNTS_AHEAD_NS = 1_000_000_000
"""Counts out of turn get the same share of the time as the others, and may use up that of so long at once."""

WRITE_BYTES = 160
"""What a write adds beyond the bytes of its words, at the most: entry, table, object headers."""


@dataclass(frozen=True, slots=True)
class Allocated:
    """What a process's allocators have handed out and not got back: Python's small objects, and the C
    library's bytes. The same object again means that nothing was counted anew."""

    small_blocks: int
    large_bytes: int
    handshake_bytes_max: int = 0
    """So much of it may belong to TLS handshakes."""
    kept_until_ns: int = 0
    """By the clock's stopwatch: until then nothing is counted unless it is asked for `force`."""
    has_libraries: bool = True
    """Whether the bytes include what Lua and OpenSSL have."""


class CountsMemory(Protocol):
    def allocated(self, *, force: bool = False) -> Allocated: ...


class MemoryAccounting:
    """The memory of one node. `waiting_bytes` tells how much of it waits for replicas and files, `lua_bytes`
    how much Lua has been given."""

    def __init__(
        self,
        host: CountsMemory,
        clock: Clock,
        databases: Sequence[Keyspace],
        waiting_bytes: Callable[[], int] = lambda: 0,
        lua_bytes: Callable[[], int] = lambda: 0,
    ) -> None:
        self._host = host
        self._clock = clock
        self._databases = databases
        self._waiting_bytes = waiting_bytes
        self._lua_bytes = lua_bytes
        self._waited_bytes = self._recounts_paid_ns = 0
        self._random = Random(0)  # own and always the same: to count must not change what else happens
        self._start = self._counted = host.allocated()
        self._estimated_bytes, self._estimated_bytes_max = 0, ESTIMATED_BYTES_MIN
        self._sampled_blocks = 1.0
        self._sampled_bytes = float(SMALL_OBJECT_BYTES)
        self._sampled_keys = 0.0
        """Of so many keys are the sampled objects."""
        self._counted_bytes = 0
        self._sampled_at_blocks = 0
        self._counts = 0
        self.peak_bytes = 0
        self.written_bytes = 0
        """What requests may have added since this was last set to 0."""

    def used_bytes(self) -> int:
        """Counted anew, as far as that may be; with what is estimated since."""
        is_vague = self._estimated_bytes > self._estimated_bytes_max
        if is_vague or self._clock.stopwatch_ns() >= self._counted.kept_until_ns:
            self._take(self._host.allocated(force=is_vague))
        used = max(0, self._counted_bytes + self._estimated_bytes)
        self.peak_bytes = max(self.peak_bytes, used)
        self._estimated_bytes_max = ESTIMATED_BYTES_MIN + used // ESTIMATED_SHARE
        return used

    def recount(self) -> None:
        """Counts out of turn, unless that has taken too much time lately."""
        now_ns = self._clock.stopwatch_ns()
        if self._recounts_paid_ns < now_ns + RECOUNTS_AHEAD_NS:
            self._take(self._host.allocated(force=True))
            self._recounts_paid_ns = max(0, self._recounts_paid_ns - now_ns) + self._counted.kept_until_ns

    def _take(self, counted: Allocated) -> None:
        """Goes by this count from now on."""
        if counted is self._counted:
            return
        self._counted = counted
        self._estimated_bytes = 0
        self._waited_bytes = self._waiting_bytes() + counted.handshake_bytes_max
        tables = min(sum([each.fixed_bytes() for each in self._databases]), UNCOUNTED_TABLES_BYTES_MAX)
        self._counts += 1
        moved = abs(counted.small_blocks - self._sampled_at_blocks)
        if moved > SAMPLE_AFTER_BLOCKS + counted.small_blocks // 64 or self._counts >= SAMPLE_AFTER_COUNTS:
            self._counts = 0
            self._sample(KEPT * min(1.0, self._sampled_at_blocks / max(1, counted.small_blocks)))
            self._sampled_at_blocks = counted.small_blocks
        lua = self._lua_bytes() if counted.has_libraries else 0
        large = counted.large_bytes - self._start.large_bytes - lua - tables
        self._counted_bytes = self._small_bytes(counted.small_blocks - self._start.small_blocks) + large

    @property
    def kept_until_ns(self) -> int:
        """By the clock's stopwatch: until then used_bytes() changes by estimates only, while they are few."""
        return self._counted.kept_until_ns

    def limited_bytes(self) -> int:
        """What maxmemory limits of it. What waits is taken as it was when memory was counted: it may have
        gone since, and the count still has it."""
        return self.used_bytes() - self._waited_bytes

    def _small_bytes(self, blocks: int) -> int:
        """What so many small objects take, going by the keys sampled."""
        if not self._sampled_keys:
            return blocks * SMALL_OBJECT_BYTES
        keys = sum([len(database) for database in self._databases])
        of_keys = min(blocks, keys * self._sampled_blocks / self._sampled_keys)
        return int(of_keys * self.small_object_bytes + (blocks - of_keys) * SMALL_OBJECT_BYTES)

    @property
    def small_object_bytes(self) -> float:
        """The average small object of a key, going by the keys sampled."""
        return self._sampled_bytes / self._sampled_blocks

    def wrote(self, argv: Sequence[bytes]) -> None:
        """A request that may add data is going to run."""
        size = WRITE_BYTES
        for word in argv:
            size += len(word)
        self._estimated_bytes += size
        self.written_bytes += size

    def freed(self, count: int) -> None:
        """So many bytes have been given up since the last count."""
        self._estimated_bytes -= count

    def _sample(self, kept: float) -> None:
        blocks = size = 0.0
        keys = 0
        for database in self._databases:
            for key in self._random_keys(database):
                keys += 1
                found = footprint_in(database.slots[key_slot(key)], key, SAMPLED_MEMBERS)
                blocks += found.small_blocks
                size += found.small_bytes
        if blocks:
            # Each round counts the same, however many objects its keys happen to have.
            self._sampled_blocks = kept * self._sampled_blocks + 1.0
            self._sampled_bytes = kept * self._sampled_bytes + size / blocks
            self._sampled_keys = kept * self._sampled_keys + keys / blocks

    def _random_keys(self, database: Keyspace) -> list[bytes]:
        """Some keys of those that are there now. Which slot a key is in has to do with its name only, so one
        of each of some slots is as good a sample as some of all."""
        random, slots = self._random, database.slots
        found: list[bytes] = []
        for _ in range(SLOT_TRIES * SAMPLED_KEYS):
            slot = slots[random.randrange(len(slots))]
            if slot:
                found.append(next(islice(slot, random.randrange(len(slot)), None)))
                if len(found) == SAMPLED_KEYS:
                    return found
        return found + [key for key, _ in database.sample(random, SAMPLED_KEYS - len(found))]
