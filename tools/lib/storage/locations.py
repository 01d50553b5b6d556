"""Where backups and archives are stored: a folder, or object storage."""

from __future__ import annotations

import errno
import fcntl
import os
import re
import secrets
import shutil
from collections.abc import Iterator
from contextlib import suppress
from heapq import nsmallest
from pathlib import Path
from typing import BinaryIO

from starling.cluster.node.os.system import sync_file
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.durable import make_folder, sync_folder
from starling.tools.lib.storage.interface import Entry as Entry
from starling.tools.lib.storage.interface import Location as Location
from starling.tools.lib.storage.interface import RefusedError
from starling.tools.lib.storage.retries import Retrying

ARCHIVE_NAME = "archive.json"
"""The object that marks a location as an archive."""
CHUNK_BYTES = 1 << 20
_PARTIAL = ".partial"
_NO_HARD_LINKS = (errno.EPERM, errno.EACCES, errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOSYS, errno.EMLINK)
_ALMOST_URL = re.compile(r"""[\s"']*([a-z][\w+.-]*:[/\\]|s3[an]?(:|;|//)|arn:aws)""", re.IGNORECASE)


class Folder:
    """Only the owner can read what it creates."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def __str__(self) -> str:
        return str(self.path)

    def create(self, name: str, content: BinaryIO) -> None:
        path = self.path / name
        for folder in (self.path, path.parent):
            if not folder.is_dir():
                make_folder(folder, 0o700)
        partial = path.with_name(f"{path.name}.{secrets.token_hex(4)}{_PARTIAL}")
        try:
            with os.fdopen(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
                shutil.copyfileobj(content, file, CHUNK_BYTES)
                file.flush()
                sync_file(file.fileno())
            _publish(partial, path)
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT) and path.exists():
                raise FileExistsError(path) from error
            raise
        finally:
            partial.unlink(missing_ok=True)
            sync_folder(path.parent)  # Also if the name is taken: an earlier attempt may have failed here.

    def read(self, name: str, limit: int | None = None) -> Iterator[bytes]:
        with (self.path / name).open("rb") as file:
            if limit is None:
                yield from iter(lambda: file.read(CHUNK_BYTES), b"")
            else:
                yield file.read(limit)

    def entries(self, folder: str, after: str = "", limit: int | None = None) -> dict[str, Entry]:
        found = {}
        with suppress(FileNotFoundError), os.scandir(self.path / folder) as files:
            names = (each.name for each in files if each.name > after)
            for name in sorted(names) if limit is None else nsmallest(limit, names):
                with suppress(FileNotFoundError):
                    status = (self.path / folder / name).stat()
                    found[name] = Entry(status.st_size, str(status.st_mtime_ns))
        return found

    def delete(self, name: str) -> None:
        (self.path / name).unlink(missing_ok=True)


def _publish(partial: Path, path: Path) -> None:
    """Gives a file its name. Unlike a plain rename, it raises FileExistsError if the name is taken."""
    try:
        os.link(partial, path)
    except OSError as error:
        if error.errno not in _NO_HARD_LINKS:
            raise
        _rename_under_lock(partial, path)


def _rename_under_lock(partial: Path, path: Path) -> None:
    """Raises BlockingIOError while another writer has the lock, since a frozen one would hold it for good."""
    descriptor = os.open(path.parent, os.O_RDONLY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise
        except OSError as error:
            raise RefusedError(
                f"the file system of {path.parent} has neither hard links nor locks, "
                "so two writers could overwrite each other's files; choose another folder"
            ) from error
        if path.exists():
            raise FileExistsError(errno.EEXIST, "the file exists", str(path))
        partial.rename(path)
    finally:
        os.close(descriptor)


def exists(location: Location, name: str) -> bool:
    try:
        next(location.read(name, 1), None)
    except FileNotFoundError, NotADirectoryError:
        return False
    return True


def is_url(text: str) -> bool:
    """Raises AdminError for a mistyped URL, which as a path would put the data on the local disk."""
    if re.match(r"[A-Za-z][\w+.-]*://", text):
        return True
    if found := _ALMOST_URL.match(text):
        # The rest is not shown, because it may have a password.
        raise AdminError(
            f"a location that starts with {found[0]!r} looks like a mistyped URL; "
            "write s3://BUCKET/PREFIX, or put ./ before a folder of that name"
        )
    return False


def open_location(text: str) -> Location:
    """Takes a path or a URL, and sends no request yet. Raises AdminError."""
    if not is_url(text):
        return Retrying(Folder(Path(text)))
    if not text.startswith("s3://"):
        raise AdminError(f"{text.partition(':')[0]}:// is not supported; give a folder or s3://BUCKET/PREFIX")
    try:
        from starling.tools.lib.storage.s3 import Bucket
    except ImportError as error:
        raise AdminError(f"s3:// needs the extra `s3`: pip install obstore ({error})") from error
    return Retrying(Bucket(text))
