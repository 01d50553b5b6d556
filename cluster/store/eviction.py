"""Which key goes when memory runs out: the policies of maxmemory-policy, by sampling.

For each victim maxmemory-samples random keys of each database are looked at, and the best candidates so far
are kept in a pool, so that the choice comes close to the true order without keeping one: with 5 samples the
evicted keys are nearly those that an exact LRU would take. Unlike Redis, which keeps the scores of pooled
keys as they were, the best one is scored anew before it goes: who has been used since is safe again.

Source: https://redis.io/docs/latest/develop/reference/eviction/ ("Approximated LRU algorithm")
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Sequence
from math import inf
from operator import itemgetter
from random import Random
from sys import intern

from starling.cluster.spec.options import Options
from starling.cluster.store.frequency import MOST, frequency
from starling.cluster.store.keyspace import END_OF_TIME_MS, Keyspace
from starling.cluster.store.table import KeyEntry

ROUND_KEYS = 120
"""So many keys are looked at in one go, for several victims of the same millisecond: to find a random place
among the keys takes longer than to look at some."""
POOL_MAX = 128
"""Candidates that are kept from round to round."""

_SCORE = itemgetter(0)

Victim = tuple[Keyspace, bytes]


class Evictor:
    """Chooses among the keys of some databases. begin() goes before each row of choose(), in which time
    stands still."""

    def __init__(self, databases: Sequence[Keyspace], options: Options, random: Random) -> None:
        self._databases = databases
        self._options = options
        self._random = random
        self._policy = self._order = ""
        self._spares_lasting = False
        self._pool: list[tuple[float, int, bytes]] = []
        self._next_database = 0
        self._now_ms = self._choices_left = 0

    def begin(self, now_ms: int) -> None:
        """Under another policy old candidates say nothing."""
        if self._policy != self._options.maxmemory_policy:
            self._policy = self._options.maxmemory_policy
            which, _, order = self._policy.partition("-")
            self._order = intern(order)  # compared for each key
            self._spares_lasting = which == "volatile"
            self._pool.clear()
        if now_ms != self._now_ms:
            self._now_ms, self._choices_left = now_ms, 0

    def choose(self) -> Victim | None:
        """The key to evict next; None when the policy leaves none."""
        if not self._pool:
            if self._policy == "noeviction":
                return None
            if self._order == "random":
                return self._any()
        while (self._pool and self._choices_left > 0) or self._add_candidates():
            score, index, key = self._pool.pop()
            self._choices_left -= 1
            database = self._databases[index]
            entry = database.stored(key)
            if entry is None or (self._spares_lasting and not entry.expire_ms):
                continue
            if self._score(entry) >= score:
                return database, key
            insort(self._pool, (self._score(entry), index, key), key=_SCORE)
        return None

    def _any(self) -> Victim | None:
        """The databases take turns."""
        for _ in self._databases:
            self._next_database = (self._next_database + 1) % len(self._databases)
            database = self._databases[self._next_database]
            if database.may_have_keys():
                for key, _ in self._sample(database, 1, END_OF_TIME_MS):
                    return database, key
        return None

    def _add_candidates(self) -> bool:
        """One round. False when there is nothing to choose from."""
        pool, samples = self._pool, self._options.maxmemory_samples
        self._choices_left = max(1, ROUND_KEYS // samples)
        # Below a pool that is half full a key would be pushed out long before its turn.
        lowest = pool[0][0] if len(pool) > POOL_MAX // 2 else -inf
        before_ms = int(-lowest) if self._order == "lru" and lowest > -inf else END_OF_TIME_MS
        for database in self._databases:
            if database.may_have_keys():
                for key, entry in self._sample(database, samples * self._choices_left, before_ms):
                    score = self._score(entry)
                    if score > lowest:
                        pool.append((score, database.index, key))
        pool.sort(key=_SCORE)
        del pool[:-POOL_MAX]
        return bool(pool)

    def _score(self, entry: KeyEntry) -> float:
        """The higher, the sooner a key goes; only one that is used, or given more time, gets a lower one.
        Floats are sorted much sooner than integers of this size."""
        if self._order == "lru":
            return -float(entry.access_ms)
        if self._order == "lfu":
            return float(MOST - frequency(entry, self._now_ms, self._options.lfu_decay_time))
        return -float(entry.expire_ms)

    def _sample(self, database: Keyspace, count: int, before_ms: int) -> list[tuple[bytes, KeyEntry]]:
        count = min(count, 2 * len(database))  # or a few keys would fill the pool, each many times
        if not self._spares_lasting:
            return database.sample(self._random, count, before_ms)
        keys = database.expiry.sample(self._random, count)
        return [(key, entry) for key in keys if (entry := database.stored(key)) is not None]
