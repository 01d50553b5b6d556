"""A simulated file system, which after a power cut keeps only what POSIX promises.

A file's data is durable once the file is fsynced, and a name once its directory is. Of the other changes to
names, each is kept or lost regardless of the rest; a rename is atomic. Other data may be missing, stale or
zeros, as a whole or in parts.
"""

from __future__ import annotations

import errno
import os
import random
from collections import deque
from collections.abc import Iterator, Mapping, MutableMapping
from dataclasses import dataclass
from typing import Self

SECTOR_BYTES = 512
_OVERWRITTEN_KEPT = 3


def os_error(number: int, *name: str) -> OSError:
    return OSError(number, os.strerror(number), *name)


@dataclass(slots=True)
class ChangeClock:
    """Stands in for one disk's clock of `st_ctime`, of which mostly the order matters."""

    now_ns: int = 0

    def tick(self) -> int:
        self.now_ns += 1
        return self.now_ns


class File:
    """An inode. `synced_size` is the extended attribute of FileCalls.set_synced_size()."""

    def __init__(self, clock: ChangeClock) -> None:
        self._clock = clock
        self.data = self.durable = b""
        self.version = self._durable_version = 0
        self.changed_ns = self._clock.tick()
        self.synced_size: int | None = None
        self._durable_synced_size: int | None = None
        self._overwritten: deque[bytes] = deque(maxlen=_OVERWRITTEN_KEPT)

    def append(self, data: bytes) -> None:
        self.data += data
        self.changed_ns = self._clock.tick()
        self.version += 1

    def overwrite(self, data: bytes) -> None:
        self._overwritten.append(self.data)
        self.data = data
        self.changed_ns = self._clock.tick()
        self.version += 1

    def sync(self, data: bytes, version: int) -> None:
        """Ends an fsync, which covers only the data that the file had at its start."""
        if version >= self._durable_version:
            self.durable, self._durable_version = data, version
            self._durable_synced_size = self.synced_size
        if version == self.version:
            self._overwritten.clear()

    def cut_power(self, rng: random.Random) -> None:
        if self.version != self._durable_version:
            self.data = self._remains(rng)
        if self.synced_size and rng.random() < 0.5:
            self.synced_size = min(self.synced_size, self._durable_synced_size or 0)
        self.sync(self.data, self.version)

    def _remains(self, rng: random.Random) -> bytes:
        versions = [self.durable, *self._overwritten, self.data]
        kind = rng.choice(("whole", "short", "short", "torn", "sectors"))
        if kind == "whole":
            return rng.choice(versions)
        shortest, longest = min(map(len, versions)), max(map(len, versions))
        size = rng.randint(shortest, longest) if kind == "short" or rng.random() < 0.3 else len(self.data)
        # The size may reach the disk before the data, which then reads as zeros.
        padded = [each[:size].ljust(size, b"\0") for each in versions]
        if kind == "short":
            return padded[-1]
        if kind == "torn":
            first = 0 if self._overwritten else shortest
            at = rng.choice((first, rng.randint(first, size)))
            older = rng.choice(padded[:-1])
            if any(older[at:]):  # A disk writes whole sectors, so older data cannot resume inside one.
                at -= at % SECTOR_BYTES
            return padded[-1][:at] + older[at:]
        return b"".join(rng.choice(padded)[at : at + SECTOR_BYTES] for at in range(0, size, SECTOR_BYTES))


class Folder:
    def __init__(self) -> None:
        self.entries: dict[str, File | Folder] = {}
        self.durable: dict[str, File | Folder] = {}

    def walk(self, prefix: str = "", *, durable: bool = False) -> Iterator[tuple[str, File | Folder]]:
        for name, inode in list((self.durable if durable else self.entries).items()):
            yield prefix + name, inode
            if isinstance(inode, Folder):
                yield from inode.walk(f"{prefix}{name}/", durable=durable)


Entry = tuple[Folder, str]
Links = dict[Entry, File | Folder | None]
"""What one system call does to directory entries. None removes an entry."""


@dataclass(slots=True)
class _Change:
    links: Links
    unsynced: set[Folder]


def _apply(links: Links, *, durable: bool) -> None:
    for (folder, name), inode in links.items():
        entries = folder.durable if durable else folder.entries
        if inode is None:
            entries.pop(name, None)
        else:
            entries[name] = inode


class FileSystem(MutableMapping[str, bytes]):
    """As a mapping, it gives each file's data by path. A change through the mapping is durable at once."""

    def __init__(self) -> None:
        self.root = Folder()
        self.clock = ChangeClock()
        self._changes: list[_Change] = []

    def find(self, path: str, *, durable: bool = False) -> File | Folder | None:
        inode: File | Folder | None = self.root
        for name in path.removesuffix("/").split("/"):
            if not isinstance(inode, Folder):
                return None
            if name != ".":
                inode = (inode.durable if durable else inode.entries).get(name)
        return inode if path else None

    def entry(self, path: str) -> Entry:
        """Returns the directory and the name in it. Raises FileNotFoundError if the directory is missing."""
        parent, slash, name = path.rpartition("/")
        folder = self.find(parent + slash) if slash else self.root
        if not isinstance(folder, Folder) or not name:
            raise os_error(errno.ENOENT, path)
        return folder, name

    def link(self, links: Links) -> None:
        _apply(links, durable=False)
        self._changes.append(_Change(links, {folder for folder, _ in links}))

    def changes(self) -> list[_Change]:
        """Returns the changes to names that an fsync would cover if it started now."""
        return list(self._changes)

    def sync_folder(self, folder: Folder, covered: list[_Change]) -> None:
        for change in covered:
            change.unsynced.discard(folder)
        changes, self._changes = self._changes, []
        for change in changes:
            if change.unsynced:
                self._changes.append(change)
            else:
                self._commit(change.links)

    def _commit(self, links: Links) -> None:
        _apply(links, durable=True)
        for earlier in self._changes:
            for entry in links:
                earlier.links.pop(entry, None)

    def sync_path(self, path: str) -> None:
        """Makes a file's data and name durable, or its removal."""
        inode: File | Folder | None = self.root
        for name in path.split("/"):
            if isinstance(inode, Folder):
                self._commit({(inode, name): inode.entries.get(name)})
                inode = inode.entries.get(name)
        if isinstance(inode, File):
            inode.sync(inode.data, inode.version)

    def cut_power(self, rng: random.Random) -> None:
        kept_share = rng.choice((0, 0.5, 0.5, 1))
        for change in self._changes:
            if rng.random() < kept_share:
                _apply(change.links, durable=True)
        self._changes = []
        for _, inode in (("", self.root), *self.root.walk(durable=True)):
            if isinstance(inode, Folder):
                inode.entries = dict(inode.durable)
            else:
                inode.cut_power(rng)

    def __getitem__(self, path: str) -> bytes:
        if not isinstance(file := self.find(path), File):
            raise KeyError(path)
        return file.data

    def __setitem__(self, path: str, data: bytes) -> None:
        *parents, last = path.split("/")
        folder = self.root
        for name in parents:
            inner = folder.entries.setdefault(name, Folder())
            assert isinstance(inner, Folder)
            folder = inner
        file = folder.entries.setdefault(last, File(self.clock))
        assert isinstance(file, File)
        file.overwrite(data)
        self.sync_path(path)

    def __delitem__(self, path: str) -> None:
        if path not in self:
            raise KeyError(path)
        _apply({self.entry(path): None}, durable=False)
        self.sync_path(path)

    def __iter__(self) -> Iterator[str]:
        return (path for path, inode in self.root.walk() if isinstance(inode, File))

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def __ior__(self, files: Mapping[str, bytes]) -> Self:
        self.update(files)
        return self

    def __repr__(self) -> str:
        return repr(dict(self))

    def clear(self) -> None:
        self.root, self._changes = Folder(), []
