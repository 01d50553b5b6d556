"""Chooses the keys to evict under each maxmemory-policy, by sampling.

For each victim, maxmemory-samples random keys per database are scored, and the best candidates are kept in a
pool. This approximates the true order without maintaining it: with 5 samples the evicted keys are nearly
those of an exact LRU. Redis keeps the scores of pooled keys unchanged. Starling scores the best candidate
again before evicting it, so a key that was accessed after it was sampled is safe.

Source: https://redis.io/docs/latest/develop/reference/eviction/ ("Approximated LRU algorithm")
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Sequence
from math import inf
from operator import itemgetter
from random import Random
from sys import intern

from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.frequency import FREQUENCY_MAX, frequency
from starling.cluster.store.key_entry import KeyEntry, access_of, expiry_of
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.slot_tables import END_OF_TIME_MS
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import key_slot

ROUND_KEYS = 120
"""How many keys of a database are sampled at once as eviction candidates.

Finding a random position in the keyspace costs more than reading a few keys there. So one large sample is
taken, and it serves several evictions in the same millisecond.
"""
POOL_MAX = 128
"""The maximum number of eviction candidates kept between sampling rounds."""

_SCORE = itemgetter(0)

Victim = tuple[Keyspace, bytes]


def is_lrm_policy(policy: str) -> bool:
    """Returns whether a maxmemory-policy evicts the least recently modified keys. A key's access time is then
    set by Context.changed(), and not by lookups.
    """
    return policy.endswith("-lrm")


class Evictor:
    """Chooses eviction victims across databases. Call begin() before each series of choose() calls."""

    def __init__(self, databases: Sequence[Keyspace], options: ServerOptions, random: Random) -> None:
        self._databases = databases
        self._options = options
        self._random = random
        self._policy = self._order = ""
        self._volatile_only = False
        self._pool: list[tuple[float, int, bytes]] = []
        self._next_database = 0
        self.spared_slots = 0
        """The bitmap of the slots whose keys must not be chosen."""
        self._now_ms = self._choices_left = 0

    def begin(self, now_ms: int) -> None:
        """Prepares for choose() calls at `now_ms`. Drops all candidates if maxmemory-policy changed."""
        if self._policy != self._options.maxmemory_policy:
            self._policy = self._options.maxmemory_policy
            scope, _, order = self._policy.partition("-")
            # Interned because it is compared for every key. LRM differs only in what sets the access time.
            self._order = intern("lru" if order == "lrm" else order)
            self._volatile_only = scope == "volatile"
            self._pool.clear()
        if now_ms != self._now_ms:
            self._now_ms, self._choices_left = now_ms, 0

    def choose(self) -> Victim | None:
        """Returns the next key to evict, or None if the policy allows no key to be evicted."""
        if not self._pool:
            if self._policy == "noeviction":
                return None
            if self._order == "random":
                return self._random_victim()
        while (self._pool and self._choices_left > 0) or self._add_candidates():
            score, index, key = self._pool.pop()
            self._choices_left -= 1
            database = self._databases[index]
            entry = database.stored(key)
            if entry is None or (self._volatile_only and not expiry_of(entry)):
                continue
            if database.hidden_slots and key_slot(key) in database.hidden_slots:
                continue
            if self.spared_slots and slotset.contains(self.spared_slots, key_slot(key)):
                continue
            if self._score(entry) >= score:
                return database, key
            insort(self._pool, (self._score(entry), index, key), key=_SCORE)
        return None

    def _random_victim(self) -> Victim | None:
        """Returns a random (database, key) from each database in turn, or None if no key is eligible."""
        for _ in self._databases:
            self._next_database = (self._next_database + 1) % len(self._databases)
            database = self._databases[self._next_database]
            if database.may_have_keys():
                for key, _ in self._sample(database, ROUND_KEYS if self.spared_slots else 1, END_OF_TIME_MS):
                    return database, key
        return None

    def _add_candidates(self) -> bool:
        """Adds the best keys sampled from every database to the pool. Returns False if it stays empty."""
        pool, samples = self._pool, self._options.maxmemory_samples
        self._choices_left = max(1, ROUND_KEYS // samples)
        # Once the pool is half full, a key that scores below all of it would be displaced before it was
        # evicted.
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
        """Returns the eviction score. Higher scores are evicted first.

        Only an access or a longer TTL lowers a key's score. Scores are floats because those sort much faster
        than integers of this size.
        """
        if self._order == "lru":
            return -float(access_of(entry))
        if self._order == "lfu":
            return float(FREQUENCY_MAX - frequency(entry, self._now_ms, self._options.lfu_decay_time))
        return -float(expiry_of(entry))

    def _sample(self, database: Keyspace, count: int, before_ms: int) -> list[tuple[bytes, KeyEntry]]:
        # The limit keeps duplicates of a few keys from filling the pool.
        if self._volatile_only:
            found = database.sample_expiring(self._random, min(count, 2 * database.expiry.count), before_ms)
        else:
            found = database.sample(self._random, min(count, 2 * len(database)), before_ms)
        if self.spared_slots:
            return [pair for pair in found if not slotset.contains(self.spared_slots, key_slot(pair[0]))]
        return found
