"""Writes the files that a later run or a node needs. Each change has reached the disk when it returns, and a
power cut before that leaves the old or the new version. All functions raise OSError.

Logs, pidfiles and reports do not need this.
"""

from __future__ import annotations

import errno
import os
from pathlib import Path

from starling.cluster.node.os.system import sync_file


def write_file(path: Path, data: bytes, mode: int = 0o600, *, owner: os.stat_result | None = None) -> None:
    """Creates or replaces a file. By default only its owner can read it, because it may hold a password.

    Root gives it to the user and group of `owner`.
    """
    new = path.with_name(f"{path.name}.new")
    new.unlink(missing_ok=True)
    try:
        with os.fdopen(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
            if owner is not None and os.geteuid() == 0:
                os.fchown(file.fileno(), owner.st_uid, owner.st_gid)
            file.write(data)
            file.flush()
            sync_file(file.fileno())
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)
    sync_folder(path.parent)


def delete_file(path: Path) -> None:
    path.unlink(missing_ok=True)
    sync_folder(path.parent)


def make_folder(path: Path, mode: int = 0o777) -> None:
    """Creates a directory and its missing parents. An fsynced file is lost with any directory above it."""
    missing = [each for each in (path, *path.parents) if not each.exists()]
    path.mkdir(mode=mode, parents=True, exist_ok=True)
    for each in missing:
        sync_folder(each.parent)


def sync_folder(path: Path) -> None:
    """Fsyncs the names in a directory, unless we may not read it or its filesystem cannot do that."""
    try:
        descriptor = os.open(path, os.O_RDONLY)
        try:
            sync_file(descriptor)
        finally:
            os.close(descriptor)
    except OSError as error:
        if error.errno not in (errno.EACCES, errno.EPERM, errno.EINVAL):
            raise
