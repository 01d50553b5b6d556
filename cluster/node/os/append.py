"""Append-only files, used for the AOF and for received RDB files."""

from __future__ import annotations

import contextlib
import os
import posixpath
import threading
from collections.abc import Callable

from starling.cluster.node.attachment import Attachment
from starling.cluster.node.os.append_write import write_buffer
from starling.cluster.node.os.files import OsFiles, folder_of
from starling.cluster.node.os.store_thread import StoreThread, StoreThreads
from starling.cluster.node.runtime.errors import error_text

InBackground = Callable[[Callable[[], None], Callable[[Exception | None], None]], object]
_NO_DATA = bytearray()


class OsAppendFile:
    """The `AppendFile` of node/world.py: an open file with appends and background fsync.

    Each fsync records the size that it has covered. A restart can then tell what a power cut may have left
    unwritten from damage to durable data.
    """

    def __init__(
        self,
        files: OsFiles,
        in_background: InBackground,
        threads: StoreThreads | None,
        name: str,
        *,
        durable: bool,
    ) -> None:
        """Opens the file, creating it if needed. Raises OSError."""
        self._calls = calls = files.calls
        self._in_background, self._threads = in_background, threads
        self._thread: StoreThread | None = None
        self._attachments: list[Attachment] | None = None
        self._stored: Callable[[Exception | None, bool], None] | None = None
        self._descriptor = calls.open(name, os.O_RDWR | os.O_APPEND | os.O_CREAT)
        self._is_direct = calls.write is os.write and calls.is_main_thread()
        self._is_torn = False
        self._is_closed = False
        self._syncs = 0
        """The background fsyncs in progress. They share the descriptor, as dup() could fail with EMFILE."""
        self._lock = threading.Lock()
        try:
            self.size_bytes = calls.stat(self._descriptor).st_size
            synced_bytes = calls.synced_size(name)
            if synced_bytes is None or synced_bytes > self.size_bytes:
                calls.set_synced_size(self._descriptor, self.size_bytes)
            if durable and not self.size_bytes:
                files.sync_folder(folder_of(name))
        except BaseException:
            self.close()
            raise

    def read(self, start: int, size_bytes: int) -> bytes:
        return self._calls.pread(self._descriptor, size_bytes, start)

    def is_at(self, directory: str, name: str, size_bytes: int) -> bool:
        own = self._calls.stat(self._descriptor)
        path = posixpath.join(directory, name) if os.access(directory, os.X_OK) else name
        try:
            return os.path.samestat(own, self._calls.stat(path)) and own.st_size >= size_bytes
        except (FileNotFoundError, NotADirectoryError):
            return False

    def hold(self) -> Callable[[], None]:
        self._begin_sync()
        return self._end_sync

    def write(self, data: bytes | bytearray) -> None:
        """Appends data. A partial write is truncated away, so that later data never follows half a record."""
        if self._is_torn:
            self._truncate()
        written = write_buffer(self._descriptor, data) if self._is_direct and type(data) is bytearray else 0
        size = len(data)
        if written < size:
            self._write_rest(data, written)
        self.size_bytes += size

    def _write_rest(self, data: bytes | bytearray, written: int) -> None:
        try:
            while written < len(data):
                count = self._calls.write(self._descriptor, memoryview(data)[written:] if written else data)
                written += count
        except (OSError, MemoryError):
            if written:
                self._is_torn = True
                self._truncate()
            raise

    def _take_back(self, size_bytes: int) -> None:
        """A restart could otherwise read unsynced bytes from the page cache, and append behind a hole."""
        self.size_bytes -= size_bytes
        self._is_torn = True
        with contextlib.suppress(OSError):
            self._truncate()

    def _truncate(self) -> None:
        self._calls.ftruncate(self._descriptor, self.size_bytes)
        self._is_torn = False

    def sync(self) -> None:
        size_bytes = self.size_bytes
        self._calls.fdatasync(self._descriptor)
        self._calls.set_synced_size(self._descriptor, size_bytes)

    @property
    def is_syncing(self) -> bool:
        return self._syncs > 0 if self._thread is None else not self._thread.has_ended(0)

    def store_soon(
        self,
        data: bytearray,
        attachments: list[Attachment],
        done: Callable[[Exception | None, bool], None],
    ) -> None:
        assert self._threads is not None
        if self._is_torn:
            self._truncate()
        thread = self._threads.idle()
        job = thread.job
        job.descriptor, job.data, job.size_bytes = self._descriptor, data, self.size_bytes + len(data)
        self._attachments = attachments = [each for each in attachments if _file_of(each)._is_ready()]
        job.attach([(_file_of(each)._descriptor, each.data) for each in attachments])
        thread.start(self._store_ended)
        for each in attachments:
            _file_of(each)._begin_sync()
        self._thread, self._stored, self.size_bytes = thread, done, job.size_bytes
        self._begin_sync()

    def _store_ended(self) -> None:
        assert self._thread is not None
        job, done = self._thread.job, self._stored
        self._thread = self._stored = None
        number, size_bytes, job.data = job.error_number, len(job.data), _NO_DATA
        if number:
            self._take_back(size_bytes)
        self._end_sync()
        attachments, self._attachments = self._attachments or [], None
        for index, each in enumerate(attachments):
            _file_of(each)._attachment_ended(each, -1 if number else job.attachment_error(index))
        job.attach([])
        if done is not None and not self._is_closed:
            done(OSError(number, os.strerror(number)) if number else None, job.is_written)

    def _is_ready(self) -> bool:
        """The owner of a torn file writes for itself, and so truncates it."""
        return not (self._is_closed or self._is_torn)

    def _attachment_ended(self, attachment: Attachment, error_number: int) -> None:
        attachment.error_number = error_number
        if error_number > 0:
            self._take_back(0)
        elif not error_number:
            self.size_bytes += len(attachment.data)
        self._end_sync()

    def await_store(self, timeout_ms: int | None) -> None:
        if self._thread is not None:
            self._thread.wait(timeout_ms)

    def sync_soon(self, done: Callable[[str], None]) -> None:
        def work() -> None:
            try:
                self.sync()
            finally:
                self._end_sync()

        self._begin_sync()
        self._in_background(work, lambda error: done(error_text(error) if error else ""))

    def _begin_sync(self) -> None:
        with self._lock:
            self._syncs += 1

    def _end_sync(self) -> None:
        with self._lock:
            self._syncs -= 1
            is_unused = self._is_closed and not self._syncs
        if is_unused:
            self._release()

    def close(self) -> None:
        with self._lock:
            is_unused = not self._is_closed and not self._syncs
            self._is_closed = True
        if is_unused:
            self._release()

    def _release(self) -> None:
        # The descriptor is released even if close() fails, and only fsync guarantees durability.
        with contextlib.suppress(OSError):
            self._calls.close(self._descriptor)


def _file_of(attachment: Attachment) -> OsAppendFile:
    file: OsAppendFile = attachment.file  # type: ignore[assignment]
    return file
