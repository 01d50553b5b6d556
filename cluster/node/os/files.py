"""Files of the real World: by name in the node's folder, written so that a crash leaves the old one or the
new one.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import os
import stat
import threading
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from starling.cluster.node.os.descriptors import open_file, read_file
from starling.cluster.node.world import SYNCED

_WRITE_ANYWAY = os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC
_AT_FDCWD = -100
_RENAME_EXCHANGE = 2
_RENAME = getattr(ctypes.CDLL(None), "renameat2", None)


class OsFiles:
    """cluster.node.world.Files on the operating system, in the process's working folder."""

    def __init__(self) -> None:
        self._locks: list[int] = []
        self.on_sync_error: Callable[[Exception], None] = lambda _error: None
        """Called, on any thread, when sync_soon() fails."""

    def read(self, name: str) -> bytes | None:
        try:
            return read_file(name)
        except FileNotFoundError:
            return None

    def replace(self, name: str, data: bytes, *, durable: bool) -> None:
        """Two files take turns: the text goes into the one before the last, whose blocks are there.

        For a new file that replaces another ext4 finds blocks, and begins to write them out, within the
        rename: milliseconds on a busy disk, where this takes 20 us.
        """
        spare = f"{name}.spare"
        if durable:
            self.write_atomically(name, data)
            # What was before must not come back with the power.
            Path(spare).unlink(missing_ok=True)
            with contextlib.suppress(OSError):
                _link_anew(name, f"{name}.kept")
                Path(f"{name}.kept").rename(name + SYNCED)
            return
        descriptor = open_file(spare, _WRITE_ANYWAY, 0o644)
        status = os.fstat(descriptor)
        if status.st_nlink > 1:
            # It is a backup as well: ours of what the disk has, or someone's.
            os.close(descriptor)
            Path(spare).unlink()
            descriptor = open_file(spare, _WRITE_ANYWAY, 0o644)
        try:
            left = data
            while left:
                left = left[os.write(descriptor, left) :]
            if status.st_size > len(data):
                os.ftruncate(descriptor, len(data))
        finally:
            os.close(descriptor)
        _exchange(spare, name)

    def write_atomically(self, name: str, chunks: bytes | Iterable[bytes]) -> None:
        path = _file(name)
        temporary = temporary_path(path, os.getpid())
        try:
            with open(temporary, "wb", opener=open_file) as file:
                with contextlib.suppress(FileNotFoundError):
                    # Who was kept from reading the old one is to be kept from the new one as well.
                    os.fchmod(file.fileno(), stat.S_IMODE(path.stat().st_mode))
                if isinstance(chunks, bytes):
                    file.write(chunks)
                else:
                    file.writelines(chunks)
                file.flush()
                os.fsync(file.fileno())
            temporary.rename(path)
        except BaseException:
            temporary.unlink(missing_ok=True)
            raise
        sync_folder(path.parent)

    def sync_soon(self, name: str) -> None:
        def work() -> None:
            try:
                _sync(name)
            except (OSError, MemoryError) as error:
                self.on_sync_error(error)

        run_in_thread(work)

    def append(self, name: str, data: bytes) -> None:
        path = Path(name)
        is_new = not path.exists()
        with open(path, "ab", opener=open_file) as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        if is_new:
            sync_folder(path.parent)

    def read_parts(self, name: str, part_bytes: int) -> Iterator[bytes]:
        with open(_file(name), "rb", opener=open_file) as file:
            while part := file.read(part_bytes):
                yield part

    def size_bytes(self, name: str) -> int | None:
        try:
            return _file(name).stat().st_size
        except FileNotFoundError:
            return None

    def truncate(self, name: str, size_bytes: int) -> None:
        with open(name, "r+b", opener=open_file) as file:
            file.truncate(size_bytes)
            os.fsync(file.fileno())

    def rename(self, old: str, new: str) -> None:
        Path(old).rename(new)
        sync_folder(Path(new).parent)

    def make_folder(self, name: str) -> None:
        path = Path(name)
        if not path.is_dir():
            path.mkdir()
            sync_folder(path.parent)

    def remove(self, name: str) -> None:
        with contextlib.suppress(FileNotFoundError):
            _file(name).unlink()

    def enter(self, folder: str) -> str:
        os.chdir(folder)
        return str(Path.cwd())

    def lock(self, name: str) -> bool:
        handle = open_file(name, os.O_CREAT | os.O_RDWR, 0o644)
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(handle)
            return False
        self._locks.append(handle)
        return True


def _file(name: str) -> Path:
    """An empty name (`dbfilename ""`) is that of no file; Path() would take it for the folder. Raises
    FileNotFoundError."""
    if not name:
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
    return Path(name)


def temporary_path(path: Path, pid: int) -> Path:
    """Where a process writes what is to take the place of `path`; a snapshot's has Redis's name. Two
    processes that write the same file must not share one.
    """
    return path.with_name(f"temp-{pid}{path.suffix}")


def _exchange(new: str, old: str) -> None:
    """Each file gets the other's name. Where there is no old one, or the system has no such call, the new one
    takes its place. Raises OSError."""
    if _RENAME is None or _RENAME(_AT_FDCWD, os.fsencode(new), _AT_FDCWD, os.fsencode(old), _RENAME_EXCHANGE):
        Path(new).rename(old)


def run_in_thread(fsync: Callable[[], None]) -> None:
    """Runs an fsync on a thread, or right here if no thread can be started: a pause beats a skipped fsync."""
    try:
        threading.Thread(target=fsync, name="fsync", daemon=True).start()
    except (RuntimeError, MemoryError):
        fsync()


_SYNCING = threading.Lock()


def _sync(name: str) -> None:
    """Meanwhile the file has a second name, so that replace() does not write into it."""
    linked = f"{name}.syncing"
    with _SYNCING:
        try:
            _link_anew(name, linked)
        except OSError:  # files cannot have two names here
            linked = name
        with open(linked, "rb", opener=open_file) as file:
            os.fsync(file.fileno())
        sync_folder(Path(name).parent)
        if linked != name:
            Path(linked).rename(name + SYNCED)


def _link_anew(name: str, linked: str) -> None:
    Path(linked).unlink(missing_ok=True)
    os.link(name, linked)


def sync_folder(folder: Path) -> None:
    """Makes a rename in `folder` last through a power cut. Raises OSError."""
    handle = open_file(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)
