"""How often keys are used, for the LFU policies: Redis's logarithmic counter of 8 bits, which time lowers
again.

A use raises a counter with the probability 1 / ((counter - 5) * lfu-log-factor + 1), so 255 stands for
millions of uses; each lfu-decay-time minutes without one take 1 off. The counter lies in the key's entry
beside the time of its last access, from which the decay follows whenever it is asked for.

Counting costs each access a random number. Under the other policies nobody pays for it: a database is given
something to call at each use only while the policy is an LFU one.

Source: https://redis.io/docs/latest/develop/reference/eviction/ ("The new LFU mode")
"""

from __future__ import annotations

from functools import partial
from random import Random

from starling.cluster.spec.options import Options
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.table import START, KeyEntry

MOST = 255
MINUTE_MS = 60_000


def frequency(entry: KeyEntry, now_ms: int, decay_minutes: int) -> int:
    """The counter as it is now, the decay since the last access taken off. A decay time of 0 is none."""
    if not decay_minutes:
        return entry.frequency
    idle_minutes = max(0, now_ms // MINUTE_MS - entry.access_ms // MINUTE_MS)
    return max(0, entry.frequency - idle_minutes // decay_minutes)


def raised(counter: int, log_factor: int, random: Random) -> int:
    """The counter after one more use."""
    if counter >= MOST:
        return MOST
    odds = max(0, counter - START) * log_factor + 1
    return counter + 1 if odds == 1 or random.random() * odds < 1 else counter


def counts_uses(policy: str) -> bool:
    """Whether a maxmemory-policy goes by frequency."""
    return policy.endswith("-lfu")


def count_uses(database: Keyspace, options: Options, random: Random) -> None:
    """Has a database count uses, or no longer count them, as the policy wants it."""
    if not counts_uses(options.maxmemory_policy):
        database.on_use = None
    elif database.on_use is None:
        database.on_use = partial(_count, database, options, random)


def _count(database: Keyspace, options: Options, random: Random, entry: KeyEntry) -> None:
    counter = frequency(entry, database.clock.now_ms, options.lfu_decay_time)
    entry.frequency = raised(counter, options.lfu_log_factor, random)
