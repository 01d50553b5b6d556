"""Stores segments in order, from a thread and a temporary file, so that slow storage delays no stream.

Beyond SPOOL_BYTES_MAX, the archiver disconnects its streams, so that the nodes hold nothing for it.
"""

from __future__ import annotations

import io
from collections import deque
from collections.abc import Callable
from threading import Condition, Event, Thread

from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.spool import Spool
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.storage.locations import Location

SPOOL_BYTES_MAX = 1 << 30
_RETRY_S = 0.5


class Uploads:
    """`error` is set if another process has written to the archive, after which nothing more is stored."""

    def __init__(self, location: Location, report: Callable[[str, str], None]) -> None:
        self.error: AdminError | None = None
        self.is_failing = False
        self.point_ms = 0
        """The time of the newest complete restore point that is stored."""
        self._location, self._report = location, report
        self._queue: deque[tuple[str, int, int]] = deque()
        self._spool, self._changed, self._is_closed = Spool(), Condition(), Event()
        Thread(target=self._run, daemon=True).start()

    @property
    def is_full(self) -> bool:
        return self._spool.size > SPOOL_BYTES_MAX

    @property
    def waiting(self) -> int:
        return len(self._queue)

    def add(self, name: str, data: bytes, point_ms: int = 0) -> None:
        with self._changed, temporary_space("the segments that wait for the storage"):
            self._spool.append(data)
            self._queue.append((name, len(data), point_ms))
            self._changed.notify_all()

    def close(self, timeout_s: float) -> bool:
        """Returns whether everything was stored in time."""
        with self._changed:
            self._changed.wait_for(lambda: not self._queue or self.error, timeout_s)
            self._is_closed.set()
            self._changed.notify_all()
            return not self._queue

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._queue or self._is_closed.is_set())
                if self._is_closed.is_set():
                    self._spool.close()
                    return
                (name, size, point_ms), data = self._queue[0], bytearray()
                while len(data) < size:
                    data += self._spool.take(size - len(data))
            is_stored = self._store(name, bytes(data))
            with self._changed:
                if is_stored:
                    self.point_ms = point_ms or self.point_ms
                    self._queue.popleft()
                self._changed.notify_all()
            if not is_stored:
                self._is_closed.wait()

    def _store(self, name: str, data: bytes) -> bool:
        while not self._is_closed.is_set():
            try:
                try:
                    self._location.create(name, io.BytesIO(data))
                except FileExistsError:
                    # An earlier attempt may have succeeded, although it reported an error.
                    if b"".join(self._location.read(name)) != data:
                        self.error = AdminError(f"another archiver has written {name} in {self._location}")
                        return False
                self.is_failing = False
                self._report("storage", "")
                return True
            except OSError as error:
                self.is_failing = True
                self._report("storage", f"cannot write to {self._location}: {error.strerror or error}")
                self._is_closed.wait(_RETRY_S)
        return False
