"""File operations, built from the system calls of file_calls.py.

Files are replaced atomically, so that a crash leaves either the old or the new version.
"""

from __future__ import annotations

import contextlib
import errno
import os
import posixpath
import stat
from collections.abc import Callable, Iterable, Iterator
from functools import partial

from starling.cluster.node.os.file_calls import FileCalls, OsFileCalls

_WRITE_OR_CREATE = os.O_WRONLY | os.O_CREAT
_OTHERS = stat.S_IRWXG | stat.S_IRWXO
_LARGE_FILE_BYTES = 1 << 20
_PART_BYTES = 1 << 15


class OsFiles:
    """The `Files` of node/world.py, which reads and writes in the working directory."""

    def __init__(self, calls: FileCalls | None = None) -> None:
        self.calls: FileCalls = calls or OsFileCalls()

    def read(self, name: str) -> bytes | None:
        try:
            return b"".join(self._parts(name, _PART_BYTES))
        except FileNotFoundError:
            return None

    def read_parts(self, name: str, part_bytes: int) -> Iterator[bytes]:
        return self._parts(name, part_bytes)

    def read_range(self, name: str, start: int, end: int) -> bytes:
        data = b""
        with self._opened(name, os.O_RDONLY) as descriptor:
            while start < end and (part := self.calls.pread(descriptor, end - start, start)):
                data, start = data + part, start + len(part)
        return data

    def size_bytes(self, name: str) -> int | None:
        status = self._status(name)
        return None if status is None else status.st_size

    def free_bytes(self) -> int | None:
        return self.calls.free_bytes()

    def changed_ns(self, name: str) -> int:
        status = self._status(name)
        return 0 if status is None else status.st_ctime_ns

    def inode(self, name: str) -> tuple[str, str]:
        if (status := self._status(name)) is None:
            return "", ""
        access = f"{status.st_mode:o}:{status.st_uid}:{status.st_gid}:{status.st_nlink}"
        return f"{status.st_ino}:{status.st_mtime_ns}", access

    def synced_bytes(self, name: str) -> int | None:
        return self.calls.synced_size(name)

    def write_atomically(self, name: str, chunks: bytes | Iterable[bytes], *, private: bool = True) -> None:
        if not name:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
        # Threads share the pid, but no two of them write the same file.
        temporary = (
            temporary_name(name, self.calls.getpid()) if self.calls.is_main_thread() else f"{name}.tmp"
        )
        parts = [chunks] if isinstance(chunks, bytes) else _batched(chunks)
        self._rename_in(temporary, name, parts, private=private)

    def replace(self, name: str, data: bytes, *, durable: bool) -> None:
        """Without `durable`, the data is written into a reusable file, `<name>.spare`, which then swaps names
        with `name`. Creating a new file and renaming it would take milliseconds on a busy disk, because ext4
        allocates and starts writing the file's blocks during the rename.

        With `durable`, the blocks of `<name>.reserve` are used in the same way on a full disk, so that the
        node can vote.
        """
        if not durable:
            self._swap_in(f"{name}.spare", name, data, durable=False)
            return
        reserve = f"{name}.reserve"
        try:
            self._rename_in(f"{name}.tmp", name, [data], private=True)
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            # Until the previous swap is durable, a power cut can make the reserve the current file again.
            self.sync_folder(folder_of(name))
            self._swap_in(reserve, name, data, durable=True)
            return
        with contextlib.suppress(OSError):
            status = self._status(reserve)
            if status is None or status.st_size < len(data):
                with self._created(reserve) as descriptor:
                    self._write(descriptor, bytes(2 * len(data)))

    def sync(self, name: str) -> None:
        with self._opened(name, os.O_RDONLY) as descriptor:
            self.calls.fsync(descriptor)
        self.sync_folder(folder_of(name))

    def sync_folder(self, name: str) -> None:
        with self._opened(name, os.O_RDONLY | os.O_DIRECTORY) as descriptor:
            try:
                self.calls.fsync(descriptor)
            except OSError as error:
                # VirtualBox and SMB shares cannot fsync a directory. Redis runs there too.
                if error.errno not in (errno.EINVAL, errno.EBADF, errno.ENOTSUP):
                    raise

    def truncate(self, name: str, size_bytes: int) -> None:
        with self._opened(name, os.O_WRONLY) as descriptor:
            self.calls.ftruncate(descriptor, size_bytes)
            self.calls.fsync(descriptor)

    def rename(self, old: str, new: str, *, durable: bool = True) -> None:
        with self._freed_in_thread(new):
            self.calls.rename(old, new)
        if durable:
            for folder in dict.fromkeys((folder_of(new), folder_of(old))):
                self.sync_folder(folder)

    def make_folder(self, name: str, *, durable: bool = True) -> None:
        status = self._status(name)
        if status is None or not stat.S_ISDIR(status.st_mode):
            self.calls.mkdir(name)
        if durable:  # An earlier call may have failed, or been killed, before its fsync.
            self.sync_folder(folder_of(name))

    def is_exposed(self, name: str) -> bool:
        status = self._status(name)
        # A link may lead to what all users need, such as /dev/null or /tmp.
        if status is None or status.st_mode & stat.S_ISVTX:
            return False
        return stat.S_IFMT(status.st_mode) in (stat.S_IFREG, stat.S_IFDIR) and bool(status.st_mode & _OTHERS)

    def make_private(self, name: str) -> None:
        with self._opened(name, os.O_RDONLY) as descriptor:
            self.calls.fchmod(descriptor, stat.S_IMODE(self.calls.stat(descriptor).st_mode) & ~_OTHERS)

    def remove(self, name: str, *, frees_now: bool = False) -> None:
        freeing = contextlib.nullcontext() if frees_now else self._freed_in_thread(name)
        with contextlib.suppress(FileNotFoundError), freeing:
            self.calls.unlink(name)

    def enter(self, folder: str) -> str:
        return self.calls.chdir(folder)

    def lock(self, name: str) -> bool:
        return self.calls.lock(name)

    def reserve(self, name: str) -> Callable[[], None] | None:
        return self.calls.reserve(name)

    def names(self) -> list[str]:
        return sorted(self.calls.listdir())

    def _rename_in(self, temporary: str, name: str, parts: Iterable[bytes], *, private: bool) -> None:
        """Writes the file `temporary`, and renames it durably to `name`."""
        old = None if private else self._status(name)
        try:
            with self._created(temporary) as descriptor:
                if old:
                    self.calls.fchmod(descriptor, stat.S_IMODE(old.st_mode))
                for part in parts:
                    self._write(descriptor, part)
                self.calls.fsync(descriptor)
            self.calls.rename(temporary, name)
        except BaseException:
            with contextlib.suppress(OSError):
                self.calls.unlink(temporary)
            raise
        self.sync_folder(folder_of(name))

    def _swap_in(self, spare: str, name: str, data: bytes, *, durable: bool) -> None:
        """Overwrites the file `spare`, and makes it swap names with the file `name`."""
        status = self._status(spare)
        if status and status.st_nlink > 1:
            self.calls.unlink(spare)  # It is hard-linked to a backup, which must not be overwritten.
        with self._opened(spare, _WRITE_OR_CREATE) as descriptor:
            self._write(descriptor, data)
            if status and status.st_size > len(data):
                self.calls.ftruncate(descriptor, len(data))
            if durable:
                self.calls.fsync(descriptor)
        if not self.calls.swap(spare, name):
            self.calls.rename(spare, name)
        if durable:
            self.sync_folder(folder_of(name))

    def _status(self, name: str) -> os.stat_result | None:
        try:
            return self.calls.stat(name)
        except FileNotFoundError:
            return None

    def _parts(self, name: str, part_bytes: int) -> Iterator[bytes]:
        with self._opened(name, os.O_RDONLY) as descriptor:
            while part := self.calls.read(descriptor, part_bytes):
                yield part

    def _write(self, descriptor: int, data: bytes) -> None:
        left = memoryview(data)
        while left:
            left = left[self.calls.write(descriptor, left) :]

    @contextlib.contextmanager
    def _opened(self, name: str, flags: int) -> Iterator[int]:
        descriptor = self.calls.open(name, flags)
        try:
            yield descriptor
        except OSError as error:
            if error.errno and not error.filename:  # A call on a descriptor names no file.
                error.filename = name
            raise
        finally:
            self.calls.close(descriptor)

    def _created(self, name: str) -> contextlib.AbstractContextManager[int]:
        """Opens a new file. One that a crash has left may have other permissions, or a second name."""
        with contextlib.suppress(FileNotFoundError):
            self.calls.unlink(name)
        return self._opened(name, _WRITE_OR_CREATE | os.O_EXCL)

    @contextlib.contextmanager
    def _freed_in_thread(self, name: str) -> Iterator[None]:
        """Keeps a large file open while it is deleted or replaced, and then closes it on a thread. The last
        reference frees a file's blocks and cached pages, which takes long for an AOF or RDB file.
        """
        calls = self.calls
        with contextlib.ExitStack() as stack:
            with contextlib.suppress(OSError):
                if calls.stat(name).st_size >= _LARGE_FILE_BYTES:
                    stack.callback(calls.start_thread, partial(calls.close, calls.open(name, os.O_RDONLY)))
            yield


def folder_of(name: str) -> str:
    return posixpath.dirname(name) or "."


def temporary_name(name: str, pid: int) -> str:
    """Returns Redis's temporary name for a file. It has the pid, as two processes may write at once."""
    return posixpath.join(posixpath.dirname(name), f"temp-{pid}{posixpath.splitext(name)[1]}")


def _batched(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Joins small chunks to save system calls. Large ones are not copied."""
    batch = bytearray()
    for chunk in chunks:
        if len(batch) + len(chunk) >= _PART_BYTES:
            yield bytes(batch)
            batch.clear()
        if len(chunk) >= _PART_BYTES:
            yield chunk
        else:
            batch += chunk
    yield bytes(batch)
