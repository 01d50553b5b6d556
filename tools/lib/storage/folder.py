"""The directory that a backup is written to.

Files are written under temporary names and fsynced. The manifest gets its name last, so a directory with a
manifest holds a complete backup, even after a crash or a power failure.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from starling.cluster.node.os.system import sync_file
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.directory_lock import lock_directory
from starling.tools.lib.files.durable import sync_folder
from starling.tools.lib.storage import manifest
from starling.tools.lib.storage.locations import ARCHIVE_NAME

_PARTIAL = ".partial"
_SHARD_FILES = "shard-*.rdb"


class BackupFolder:
    """A context manager that creates and locks the directory, and removes the files of a failed backup."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def __enter__(self) -> BackupFolder:
        if (self.path / ARCHIVE_NAME).exists():
            raise AdminError(f"{self.path} already holds an archive; choose another directory")
        self._descriptor = lock_directory(self.path, f"another backup is writing to {self.path}", 0o700)
        try:
            if (self.path / manifest.NAME).exists():
                raise AdminError(f"{self.path} already holds a backup; choose another directory")
            self.clear()
            if other := self._files():
                raise AdminError(f"{other[0]} already exists; choose another directory")
            self.create(manifest.NAME).close()  # Fail before any snapshot if the directory is not writable.
            self.clear()
        except BaseException:
            os.close(self._descriptor)
            raise
        return self

    def __exit__(self, *_: object) -> None:
        with suppress(OSError):
            self.clear()
        os.close(self._descriptor)

    def clear(self) -> None:
        """Removes the files of an unfinished backup."""
        leftovers = self._files(_PARTIAL)
        if self.partial(manifest.NAME).exists():
            # finish() was interrupted, and may have renamed some files.
            leftovers += [*self._files(), self.partial(manifest.NAME)]
        for path in leftovers:
            path.unlink()

    def _files(self, suffix: str = "") -> list[Path]:
        return [
            path for name in (_SHARD_FILES, manifest.SHARED_NAME) for path in self.path.glob(name + suffix)
        ]

    def partial(self, name: str) -> Path:
        """Returns the path that a file has until the backup is complete."""
        return self.path / (name + _PARTIAL)

    def create(self, name: str) -> BinaryIO:
        """Opens a new file that only its owner can read, because it holds all the data of a shard."""
        return os.fdopen(os.open(self.partial(name), os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")

    def write(self, name: str, data: bytes) -> None:
        with self.create(name) as file:
            file.write(data)
            file.flush()
            sync_file(file.fileno())

    def finish(self, content: manifest.Manifest) -> None:
        """Gives the fsynced files their names, and then publishes the manifest."""
        self.write(manifest.NAME, content.text().encode())
        sync_folder(self.path)  # clear() recognizes renamed files as leftovers only beside this one.
        for path in self._files(_PARTIAL):
            path.rename(path.with_suffix(""))
        sync_folder(self.path)
        self.partial(manifest.NAME).rename(self.path / manifest.NAME)
        sync_folder(self.path)
        sync_folder(self.path.resolve().parent)  # The user may have just made the directory.


def shard_file_name(index: int) -> str:
    """Returns the name of a shard's RDB file. Shards are numbered from 0 in slot order."""
    return _SHARD_FILES.replace("*", str(index))
