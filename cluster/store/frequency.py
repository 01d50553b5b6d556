"""Access counters for the LFU eviction policies: Redis's 8-bit logarithmic counter with decay.

An access increments the counter with probability 1 / ((counter - 5) * lfu-log-factor + 1), so 255 stands for
millions of accesses. Every lfu-decay-time idle minutes subtract 1. The counter is stored in the key's entry
next to the last access time, from which the decay is computed on demand.

Counting costs one random number per access, so a database gets its `on_use` callback only while an LFU policy
is set.

Source: https://redis.io/docs/latest/develop/reference/eviction/ ("The new LFU mode")
"""

from __future__ import annotations

from functools import partial
from random import Random

from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.key_entry import INITIAL_FREQUENCY, KeyEntry, access_of
from starling.cluster.store.keyspace import Keyspace

FREQUENCY_MAX = 255
MINUTE_MS = 60_000


def frequency(entry: KeyEntry, now_ms: int, decay_minutes: int) -> int:
    """Returns the key's LFU counter, decayed since its last access. `decay_minutes` 0 disables decay."""
    counter = entry.frequency
    if not decay_minutes:
        return counter
    idle_minutes = max(0, now_ms // MINUTE_MS - access_of(entry) // MINUTE_MS)
    return max(0, counter - idle_minutes // decay_minutes)


def incremented(counter: int, log_factor: int, random: Random) -> int:
    """Returns the LFU counter after one more access."""
    if counter >= FREQUENCY_MAX:
        return FREQUENCY_MAX
    odds = max(0, counter - INITIAL_FREQUENCY) * log_factor + 1
    return counter + 1 if odds == 1 or random.random() * odds < 1 else counter


def is_lfu_policy(policy: str) -> bool:
    """Returns whether a maxmemory-policy is an LFU policy."""
    return policy.endswith("-lfu")


def configure_lfu_counting(database: Keyspace, options: ServerOptions, random: Random) -> None:
    """Turns a database's LFU counting on or off to match maxmemory-policy."""
    if not is_lfu_policy(options.maxmemory_policy):
        database.on_use = None
    elif database.on_use is None:
        database.on_use = partial(_count, database, options, random)


def _count(database: Keyspace, options: ServerOptions, random: Random, entry: KeyEntry) -> None:
    counter = frequency(entry, database.clock.monotonic_ms(), options.lfu_decay_time)
    entry.frequency = incremented(counter, options.lfu_log_factor, random)
