"""A file of the real World that only grows."""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
from collections.abc import Callable
from pathlib import Path

from starling.cluster.node.errors import error_text
from starling.cluster.node.os.descriptors import open_file
from starling.cluster.node.os.files import run_in_thread, sync_folder


class OsAppendFile:
    """cluster.node.world.AppendFile on the operating system."""

    def __init__(self, loop: asyncio.AbstractEventLoop, name: str) -> None:
        """Raises OSError."""
        path = Path(name)
        is_new = not path.exists()
        self._loop = loop
        self._descriptor = open_file(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
        self._is_torn = False
        self._users = 1
        """The owner and each fsync thread. The last of them closes the descriptor."""
        self._users_lock = threading.Lock()
        try:
            self.size_bytes = os.fstat(self._descriptor).st_size
            if is_new:
                sync_folder(path.parent)
        except BaseException:
            self.close()
            raise

    def write(self, data: bytes) -> None:
        """A write that the disk takes only half of is cut away again: what comes later must not follow half
        a record."""
        if self._is_torn:
            self._cut()
        view = memoryview(data)
        written = 0
        try:
            while written < len(data):
                written += os.write(self._descriptor, view[written:])
        except (OSError, MemoryError):
            if written:
                self._is_torn = True
                self._cut()
            raise
        self.size_bytes += written

    def _cut(self) -> None:
        os.ftruncate(self._descriptor, self.size_bytes)
        self._is_torn = False

    def sync(self) -> None:
        os.fdatasync(self._descriptor)

    def sync_soon(self, done: Callable[[str], None]) -> None:
        """The thread shares the descriptor, as there may be none left to dup() it into."""
        with self._users_lock:
            self._users += 1

        def work() -> None:
            reason = ""
            try:
                self.sync()
            except (OSError, MemoryError) as error:
                reason = os.strerror(error.errno or 0) if isinstance(error, OSError) else error_text(error)
            self.close()
            # The loop may have been closed meanwhile: then nobody waits for the word.
            with contextlib.suppress(RuntimeError):
                self._loop.call_soon_threadsafe(done, reason)

        run_in_thread(work)

    def close(self) -> None:
        with self._users_lock:
            self._users -= 1
            if self._users:
                return
        # The descriptor is released even if close() fails, and only an fsync promises anything.
        with contextlib.suppress(OSError):
            os.close(self._descriptor)
