"""Clients that check that no read shows a write which a power cut then takes back."""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from itertools import count
from typing import Self

from redis.cluster import RedisCluster
from redis.exceptions import RedisClusterException, RedisError

from starling.protocol.keyslot import key_slot
from tests.support.waiting import until

_PAUSE_S = 0.002
_ERRORS = RedisError, RedisClusterException, OSError, AttributeError
"""What redis-py raises while a cluster is down or moves slots."""
_NUMBERS = count()


class Readers:
    """In each shard, one client appends to a list, and another reads its end. On exit, each element that was
    read must still be there.

    `connect` must return a client that never retries, because the retry of a lost write would hide the loss.
    """

    def __init__(
        self, connect: Callable[[], RedisCluster], shards: Sequence[frozenset[int]], timeout_s: float
    ) -> None:
        self.reads = 0
        self._connect, self._timeout_s = connect, timeout_s
        self._seen: dict[str, set[bytes]] = {_key_in(slots): set() for slots in shards}
        self._ending = threading.Event()
        self._threads: list[threading.Thread] = []

    def __enter__(self) -> Self:
        for key in self._seen:
            for step in (self._append, self._read):
                thread = threading.Thread(target=self._repeat, args=(step, self._connect(), key), daemon=True)
                self._threads.append(thread)
        for thread in self._threads:
            thread.start()
        try:
            until("a read in each shard", lambda: all(self._seen.values()), self._timeout_s)
        except BaseException:
            self._end()
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._end()
        if kind is None:
            until("the lists to be readable", self._check, self._timeout_s)

    def _end(self) -> None:
        self._ending.set()
        for thread in self._threads:
            thread.join()

    def _repeat(self, step: Callable[[RedisCluster, str], None], client: RedisCluster, key: str) -> None:
        with closing(client):
            while not self._ending.wait(_PAUSE_S):
                with suppress(*_ERRORS):
                    step(client, key)

    def _append(self, client: RedisCluster, key: str) -> None:
        client.rpush(key, next(_NUMBERS))

    def _read(self, client: RedisCluster, key: str) -> None:
        if (element := client.lindex(key, -1)) is not None:
            self._seen[key].add(element)
            self.reads += 1

    def _check(self) -> bool:
        with suppress(*_ERRORS), closing(self._connect()) as client:
            for key, seen in self._seen.items():
                lost = seen - {*client.lrange(key, 0, -1)}
                assert not lost, f"{key} has lost {sorted(lost)}, which a client has read"
            return True
        return False


def _key_in(slots: frozenset[int]) -> str:
    keys = (f"read:{next(_NUMBERS)}" for _ in count())
    return next(key for key in keys if key_slot(key.encode()) in slots)
