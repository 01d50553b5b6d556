"""A writer and a reader that load a cluster and check it for stale reads and lost writes."""

from __future__ import annotations

import random
import time
import uuid
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from functools import partial

from redis.cluster import RedisCluster
from redis.exceptions import RedisClusterException, RedisError

from starling.tools.lib.client.waiting import wait_until
from tests.support.waiting import repeating, until


@dataclass
class KeyHistory:
    """The history of one key: the last acknowledged value and its time, and the last value attempted."""

    acknowledged: int = 0
    at_s: float = 0.0
    tried: int = 0


@dataclass
class LoadStats:
    """The operation counts, errors and stale reads of the background writer and reader."""

    writes: int = 0
    reads: int = 0
    errors: list[str] = field(default_factory=list)
    stale_reads: list[str] = field(default_factory=list)
    gap_s: float = 0.0
    """The longest time between two acknowledged writes."""


class BackgroundClients(ExitStack):
    """A context manager that repeats each of `steps` in its own thread, with its own cluster client."""

    def __init__(self, connect, *steps, pause_s=0.0):
        super().__init__()
        self._connect = connect
        for call in [partial(step, self.enter_context(closing(connect()))) for step in steps]:
            self.enter_context(repeating(call, pause_s))


class Appender(BackgroundClients):
    """A background client that RPUSHes unique numbers to Redis lists. Unlike with SET, a later write cannot
    hide a lost one.
    """

    def __init__(self, cluster, interval_s=0.002):
        self.acknowledged = defaultdict(list)
        self.count = 0
        self.errors = []
        super().__init__(cluster.redis, self._write, pause_s=interval_s)

    def _write(self, client):
        number = self.count + len(self.errors)
        key = f"list:{number % 200}"
        try:
            client.rpush(key, number)
        except (RedisError, RedisClusterException, OSError) as error:
            self.errors.append(f"{key}: {error}")
        else:
            self.acknowledged[key].append(number)
            self.count += 1

    def wait_for_writes(self, count=50):
        due = self.count + count
        until("more writes", lambda: self.count >= due)

    def lost(self):
        with self._connect() as client:
            stored = {key: set(map(int, client.lrange(key, 0, -1))) for key in self.acknowledged}
        return [each for key, numbers in self.acknowledged.items() for each in set(numbers) - stored[key]]


class Load(BackgroundClients):
    """A context manager that runs one writer and one reader over `keys` keys.

    Each write increments a key's value, which lets the reader check every result. A result must be at least
    the last value acknowledged before the read began, and at most the last value sent before the read ended.
    """

    def __init__(self, connect: Callable[[], RedisCluster], keys: int = 500) -> None:
        own = uuid.uuid4().hex[:8]
        self._names = [f"load:{own}:{number}" for number in range(keys)]
        self.histories = {name: KeyHistory() for name in self._names}
        self.stats = LoadStats()
        self._random, self._last_s = random.Random(1), time.monotonic()
        # Without a pause, the two threads would take a core from the nodes and the GIL from the test.
        super().__init__(connect, self._write, self._read, pause_s=0.002)

    def wait_for_writes(self, count: int, timeout_s: float = 30.0) -> None:
        """Waits until `count` more writes have been acknowledged."""
        due = self.stats.writes + count

        def missing() -> str:
            return "" if self.stats.writes >= due else f"the last errors are {self.stats.errors[-3:]}"

        wait_until(f"{count} more writes", missing, timeout_s)

    def _write(self, client: RedisCluster) -> None:
        name = self._random.choice(self._names)
        history = self.histories[name]
        history.tried += 1
        try:
            client.set(name, history.tried)
        except (RedisError, OSError) as error:
            self.stats.errors.append(f"write {name}: {error!r}")
            return
        now_s = time.monotonic()
        history.acknowledged, history.at_s = history.tried, now_s
        self.stats.writes += 1
        self.stats.gap_s = max(self.stats.gap_s, now_s - self._last_s)
        self._last_s = now_s

    def _read(self, client: RedisCluster) -> None:
        name = self._random.choice(self._names)
        history = self.histories[name]
        least = history.acknowledged
        try:
            value = int(client.get(name) or 0)
        except (RedisError, OSError) as error:
            self.stats.errors.append(f"read {name}: {error!r}")
            return
        self.stats.reads += 1
        if not least <= value <= history.tried:
            self.stats.stale_reads.append(f"{name}: {value} is not within {least}..{history.tried}")

    def lost(self) -> dict[str, float]:
        """Returns the keys whose last acknowledged write is missing, with the time of that write.

        Call it after the writer thread has stopped.
        """
        client = self._connect()
        found = {}
        for name, history in self.histories.items():
            value = int(client.get(name) or 0)
            assert value <= history.tried, f"{name} has {value}, which nobody wrote"
            if value < history.acknowledged:
                found[name] = history.at_s
        client.close()
        return found
