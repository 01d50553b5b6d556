"""File operations on the operating system.

Files are replaced atomically, so that a crash leaves either the old or the new version.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import stat
import threading
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path

from starling.cluster.node.os.descriptors import open_file, read_file
from starling.cluster.node.os.system import swap_names, sync_file
from starling.cluster.node.world import SYNCED

_WRITE_OR_CREATE = os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC
_LARGE_FILE_BYTES = 1 << 20


class OsFiles:
    """The real `Files` of node/world.py, which reads and writes in the working directory."""

    def __init__(self) -> None:
        self._locks: list[int] = []
        self._syncing = threading.Lock()
        self._queued: set[str] = set()
        self.on_sync_error: Callable[[Exception], None] = lambda _error: None
        """A callback that receives the exception when a background fsync fails. It may be called on any
        thread.
        """

    def read(self, name: str) -> bytes | None:
        try:
            return read_file(name)
        except FileNotFoundError:
            return None

    def replace(self, name: str, data: bytes, *, durable: bool) -> None:
        """Replaces a file's contents atomically, and fsyncs the file only if `durable` is set.

        Without `durable`, the data is written into a reusable file, `<name>.spare`, which then swaps names
        with `name`. That takes 20 us. Creating a new file and renaming it would take milliseconds on a busy
        disk, because ext4 allocates and starts writing the file's blocks during the rename.

        On a full disk, the blocks of `<name>.reserve` are used in the same way, so that the node can vote.
        """
        spare, reserve = f"{name}.spare", f"{name}.reserve"
        try:
            if not durable:
                _swap_in(spare, name, data, durable=False)
                return
            self.write_atomically(name, data)
            with contextlib.suppress(OSError):
                if (self.size_bytes(reserve) or 0) < len(data):
                    Path(reserve).unlink(missing_ok=True)
                    Path(reserve).write_bytes(bytes(2 * len(data)))
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            with contextlib.suppress(OSError):
                if Path(reserve).samefile(name + SYNCED):  # A background fsync has overlapped the last swap.
                    Path(name + SYNCED).unlink()
            _swap_in(reserve, name, data, durable=True)
        # Remove the older version, so that a power cut cannot bring it back.
        Path(spare).unlink(missing_ok=True)
        with contextlib.suppress(OSError):
            _relink(name, f"{name}.kept")
            Path(f"{name}.kept").rename(name + SYNCED)

    def write_atomically(self, name: str, chunks: bytes | Iterable[bytes], *, private: bool = False) -> None:
        path = _file(name)
        temporary = temporary_path(path, os.getpid())
        if threading.current_thread() is not threading.main_thread():
            temporary = path.with_name(f"temp-{os.getpid()}-{path.name}")
        try:
            if private:
                # A mode that is set later would not shut out a reader that has opened the file by then.
                os.close(open_file(temporary, _WRITE_OR_CREATE, 0o600))
            with open(temporary, "wb", opener=open_file) as file:
                with contextlib.suppress(FileNotFoundError):
                    # Keep the old file's permissions, because it may contain passwords.
                    os.fchmod(file.fileno(), 0o600 if private else stat.S_IMODE(path.stat().st_mode))
                if isinstance(chunks, bytes):
                    file.write(chunks)
                else:
                    file.writelines(chunks)
                file.flush()
                sync_file(file.fileno())
            temporary.rename(path)
        except BaseException:
            temporary.unlink(missing_ok=True)
            raise
        sync_folder(path.parent)

    def sync_soon(self, name: str) -> None:
        def work() -> None:
            try:
                with self._syncing:
                    self._queued.discard(name)
                    _sync(name)
            except (OSError, MemoryError) as error:
                self.on_sync_error(error)

        # One queued fsync covers all changes until it starts, so threads do not pile up on a hanging disk.
        if name not in self._queued:
            self._queued.add(name)
            run_in_thread(work)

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
            sync_file(file.fileno())

    def rename(self, old: str, new: str) -> None:
        with _freed_in_thread(new):
            Path(old).rename(new)
        sync_folder(Path(new).parent)

    def make_folder(self, name: str) -> None:
        path = Path(name)
        if not path.is_dir():
            path.mkdir()
            sync_folder(path.parent)

    def remove(self, name: str) -> None:
        with contextlib.suppress(FileNotFoundError), _freed_in_thread(name):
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


@contextlib.contextmanager
def _freed_in_thread(name: str) -> Iterator[None]:
    """Keeps a large file open while it is deleted or replaced, and then closes it on a thread. The last
    reference frees a file's blocks and cached pages, which takes long for an AOF or RDB file.
    """
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):
            if _file(name).stat().st_size >= _LARGE_FILE_BYTES:
                stack.callback(run_in_thread, partial(os.close, os.open(name, os.O_RDONLY)))
        yield


def _swap_in(spare: str, name: str, data: bytes, *, durable: bool) -> None:
    """Overwrites the file `spare`, and makes it swap names with the file `name`."""
    descriptor = open_file(spare, _WRITE_OR_CREATE, 0o644)
    status = os.fstat(descriptor)
    if status.st_nlink > 1:
        # The spare is hard-linked to our last fsynced version or to a backup, so it must not be overwritten.
        os.close(descriptor)
        Path(spare).unlink()
        descriptor = open_file(spare, _WRITE_OR_CREATE, 0o644)
    try:
        left = data
        while left:
            left = left[os.write(descriptor, left) :]
        if status.st_size > len(data):
            os.ftruncate(descriptor, len(data))
        if durable:
            sync_file(descriptor)
    finally:
        os.close(descriptor)
    if not swap_names(spare, name):
        Path(spare).rename(name)
    if durable:
        sync_folder(Path(name).parent)


def _file(name: str) -> Path:
    """Converts a name to a Path. Raises FileNotFoundError for "", which Path() takes for a directory."""
    if not name:
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
    return Path(name)


def temporary_path(path: Path, pid: int) -> Path:
    """Returns Redis's temporary name for `path`. It has the pid, as two processes may write at once."""
    return path.with_name(f"temp-{pid}{path.suffix}")


def run_in_thread(work: Callable[[], None]) -> None:
    """Runs file I/O on a thread, or inline if none can start: a pause is better than a skipped fsync."""
    try:
        threading.Thread(target=work, name="fsync", daemon=True).start()
    except (RuntimeError, MemoryError):
        work()


def _sync(name: str) -> None:
    """Fsyncs a file, and keeps that version as `<name>.synced` for recovery after a power cut. A temporary
    hard link stops replace() from overwriting the file in the meantime.
    """
    linked = f"{name}.syncing"
    try:
        _relink(name, linked)
    except OSError:  # This file system has no hard links.
        linked = name
    with open(linked, "rb", opener=open_file) as file:
        sync_file(file.fileno())
    sync_folder(Path(name).parent)
    if linked != name:
        Path(linked).rename(name + SYNCED)
        Path(linked).unlink(missing_ok=True)  # rename() keeps both names if they are links to one file.


def _relink(name: str, linked: str) -> None:
    Path(linked).unlink(missing_ok=True)
    os.link(name, linked)


def sync_folder(folder: Path) -> None:
    """Fsyncs a directory, so that a rename in it survives a power cut. Raises OSError."""
    handle = open_file(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        sync_file(handle)
    finally:
        os.close(handle)
