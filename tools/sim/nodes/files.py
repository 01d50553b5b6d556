"""The node's real file operations on simulated system calls, with the errors of injection.py added."""

from __future__ import annotations

import errno
from collections.abc import Callable, Iterator
from typing import Any, cast

from starling.cluster.node.attachment import Attachment
from starling.cluster.node.os.append import OsAppendFile
from starling.cluster.node.os.files import OsFiles
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.world import Wait
from starling.tools.sim.nodes.file_calls import SimFileCalls
from starling.tools.sim.nodes.scheduler import Scheduler


def _fallible(method: Callable[..., object], name: str = "") -> Any:
    """Wraps a method so that it first raises any error that is injected into the call of that name."""

    def checked(files: SimFiles | SimAppendFile, *args: object, **options: object) -> object:
        files._scheduler.errors.check(name or f"files.{method.__name__}")
        return method(files, *args, **options)

    return checked


class SimFiles(OsFiles):
    calls: SimFileCalls
    read_range = _fallible(OsFiles.read_range, "files.read_parts")
    read = _fallible(OsFiles.read)
    size_bytes = _fallible(OsFiles.size_bytes)
    write_atomically = _fallible(OsFiles.write_atomically)
    sync_folder = _fallible(OsFiles.sync_folder)
    truncate = _fallible(OsFiles.truncate)
    rename = _fallible(OsFiles.rename)
    make_folder = _fallible(OsFiles.make_folder)
    remove = _fallible(OsFiles.remove)
    enter = _fallible(OsFiles.enter)
    lock = _fallible(OsFiles.lock)

    def __init__(self, scheduler: Scheduler) -> None:
        super().__init__(SimFileCalls(scheduler))
        self._scheduler = scheduler

    def read_parts(self, name: str, part_bytes: int) -> Iterator[bytes]:
        self._scheduler.errors.check("files.read_parts")
        for part in super().read_parts(name, part_bytes):
            yield part
            self._scheduler.errors.check("files.read_parts")

    def replace(self, name: str, data: bytes, *, durable: bool) -> None:
        self._scheduler.errors.check("files.write_atomically" if durable else "files.replace")
        super().replace(name, data, durable=durable)


class SimAppendFile(OsAppendFile):
    write = _fallible(OsAppendFile.write, "file.write")
    sync = _fallible(OsAppendFile.sync, "file.sync")

    def __init__(self, scheduler: Scheduler, files: SimFiles, name: str, *, durable: bool) -> None:
        scheduler.errors.check("open_append")
        super().__init__(files, scheduler.in_background, None, name, durable=durable)
        self._scheduler, self._files = scheduler, files
        self._wait_for_store: Wait | None = None

    def is_at(self, directory: str, name: str, size_bytes: int) -> bool:  # noqa: ARG002 - there is only one
        return self._files.calls.is_at(self._descriptor, name, size_bytes)

    def store_soon(
        self,
        data: bytearray,
        attachments: list[Attachment],
        done: Callable[[Exception | None, bool], None],
    ) -> None:
        start_bytes, is_written = self.size_bytes, False
        attached = {
            each: file for each in attachments if (file := cast("SimAppendFile", each.file))._is_ready()
        }
        outcomes: dict[Attachment, int] = {}

        def work() -> None:
            nonlocal is_written
            self.write(data)
            is_written = True
            self.sync()
            for attachment, file in attached.items():
                try:
                    file.write(attachment.data)
                    outcomes[attachment] = 0
                except (OSError, MemoryError) as error:
                    outcomes[attachment] = getattr(error, "errno", None) or errno.ENOMEM

        def ended(error: Exception | None) -> None:
            self._wait_for_store = None
            if error is not None and is_written:
                self._take_back(self.size_bytes - start_bytes)
            for attachment, number in outcomes.items():
                attachment.error_number = number
            for each in (self, *attached.values()):
                each._end_sync()
            if not self._is_closed:
                done(error, is_written)

        for each in (self, *attached.values()):
            each._begin_sync()
        self._wait_for_store = self._scheduler.in_background(work, ended)

    def await_store(self, timeout_ms: int | None) -> None:
        if self._wait_for_store is not None:
            self._wait_for_store(timeout_ms)

    def sync_soon(self, done: Callable[[str], None]) -> None:
        """Uses events instead of a thread. Most runs end during such an fsync, and a suspended greenlet would
        keep the whole simulation from being freed.
        """
        scheduler, calls, size_bytes = self._scheduler, self._files.calls, self.size_bytes
        make_durable = calls.begin_sync(self._descriptor)

        def end() -> None:
            error = scheduler.disk.fault_error("sync")
            failure = error_text(error) if error else scheduler.errors.reason("file.sync_soon")
            if not failure:
                make_durable()
                scheduler.disk.count_change()
                calls.set_synced_size(self._descriptor, size_bytes)
            self._end_sync()
            scheduler.run(lambda: done(failure))

        self._syncs += 1
        scheduler.after_sync(end)
