"""A simulated storage for an archive."""

from __future__ import annotations

import errno
import itertools
from collections.abc import Callable, Iterator
from functools import partial
from typing import BinaryIO, NoReturn

from starling.tools.lib.storage.interface import Entry
from starling.tools.sim.history.state import RunState

SLOW, FAILING, LOSING_ANSWERS = "slow", "failing", "losing answers"


class Storage:
    """Objects in memory. As a `Location`, it answers at once and never fails.

    `conditions` has the faults that the archiver's requests suffer now.
    """

    def __init__(self) -> None:
        self.objects: dict[str, tuple[bytes, str]] = {}
        """The content and the stamp of each object."""
        self.conditions: list[str] = []
        self.has_lost_data = self.has_failed = False
        self._stamps = map(str, itertools.count())

    def __str__(self) -> str:
        return "the storage"

    def put(self, name: str, data: bytes) -> None:
        self.objects[name] = data, next(self._stamps)

    def create(self, name: str, content: BinaryIO) -> None:
        if name in self.objects:
            raise FileExistsError(name)
        self.put(name, content.read())

    def read(self, name: str, limit: int | None = None) -> Iterator[bytes]:
        if name not in self.objects:
            raise FileNotFoundError(name)
        yield self.objects[name][0][:limit]

    def entries(self, folder: str, after: str = "", limit: int | None = None) -> dict[str, Entry]:
        start = f"{folder}/"
        found = sorted(each for each in self.objects if each.startswith(start) and each > start + after)
        return {
            name.removeprefix(start): Entry(len(self.objects[name][0]), self.objects[name][1])
            for name in found[:limit]
        }

    def delete(self, name: str) -> None:
        self.objects.pop(name, None)


class Remote:
    """The storage as a `Location` of one process, whose requests take time and may fail."""

    def __init__(self, state: RunState, storage: Storage, sleep: Callable[[float], None]) -> None:
        self._state, self._storage, self._sleep = state, storage, sleep
        self._random = state.random(f"requests {state.now_ms}")

    def __str__(self) -> str:
        return str(self._storage)

    def create(self, name: str, content: BinaryIO) -> None:
        self._begin()
        if LOSING_ANSWERS in self._storage.conditions and self._random.random() < 0.3:
            self._state.later(self._random.uniform(0, 1000), partial(self._store_late, name, content.read()))
            self._fail(TimeoutError("the upload timed out"))
        self._storage.create(name, content)
        self._end()

    def _store_late(self, name: str, data: bytes) -> None:
        if name not in self._storage.objects:
            self._storage.put(name, data)

    def read(self, name: str, limit: int | None = None) -> Iterator[bytes]:
        self._begin()
        yield from self._storage.read(name, limit)

    def entries(self, folder: str, after: str = "", limit: int | None = None) -> dict[str, Entry]:
        self._begin()
        return self._storage.entries(folder, after, limit)

    def delete(self, name: str) -> None:
        self._begin()
        self._storage.delete(name)
        self._end()

    def _begin(self) -> None:
        conditions, rng = self._storage.conditions, self._random
        self._sleep(rng.uniform(0, 0.6) if SLOW in conditions else rng.choice((0, 0, 0.003, 0.015)))
        if FAILING in conditions and rng.random() < 0.8:
            self._fail(OSError(errno.ENOSPC if rng.random() < 0.3 else errno.EIO, "the request failed"))

    def _end(self) -> None:
        if LOSING_ANSWERS in self._storage.conditions and self._random.random() < 0.5:
            self._fail(ConnectionResetError("the answer was lost"))

    def _fail(self, error: OSError) -> NoReturn:
        self._storage.has_failed = True
        raise error
