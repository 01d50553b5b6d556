"""The end of an AOF rewrite, at which its files replace the current ones."""

from __future__ import annotations

import contextlib
import errno
from collections.abc import Callable
from dataclasses import dataclass

from starling.cluster.durability.aof_queue import RETRY_MS
from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.world import AppendFile, Wait, World
from starling.protocol.aof_manifest import Manifest

_PART_BYTES = 1 << 20

Work = Callable[[], None]
Done = Callable[[str], None]
"""Receives "" or an error message."""


@dataclass(slots=True, eq=False)
class NextFile:
    """The incremental file after a rewrite's base file. Positions are those of the AOF buffer.

    The writes after the fork stay in the current file, `source`, and are copied when the child has ended. So
    a failed rewrite changes nothing. Without a base file, `source` is this file itself.
    """

    file: AppendFile
    source: AppendFile
    source_start: int
    start: int
    end: int
    manifest: Manifest
    done: Done
    """Ends the rewrite."""

    def extend(self, start: int, data: bytes | bytearray = b"") -> None:
        """Adds what it lacks of the source up to `start`, and then of `data`. Raises OSError."""
        if self.file is self.source:
            self.end = max(self.end, start)
        while self.end < start + len(data):
            if self.end >= start:  # A view could outlive an error, and keep the buffer from being resized.
                part = bytes(data[self.end - start : self.end - start + _PART_BYTES])
            else:
                part = self.source.read(self.end - self.source_start, min(start - self.end, _PART_BYTES))
            if not part:
                raise OSError(errno.EIO, "The current AOF file has been shortened")
            self.file.write(part)
            self.end += len(part)


def start_work(world: World, work: Work, done: Done, *files: AppendFile) -> Wait:
    """Runs `work` on a thread. Its `files` may be closed meanwhile."""
    releases = [each.hold() for each in files]

    def ended(error: Exception | None) -> None:
        for release in releases:
            release()
        done("" if error is None else error_text(error))

    try:
        return world.in_background(work, ended)
    except RESOURCE_ERRORS as error:
        ended(error)
        return lambda _: None


class AofInstaller:
    """Changes the AOF directory on a thread. A job cannot be cancelled, and while `is_busy`, nothing else may
    change that directory.
    """

    def __init__(self, world: World, folder: AofFolder) -> None:
        self._world, self._folder = world, folder
        self.is_busy = False
        self.wait: Wait = lambda _: None

    def install(
        self, manifest: Manifest, prepare: Work, done: Done, in_doubt: Done, *files: AppendFile
    ) -> None:
        """Switches to a manifest, after `prepare` has fsynced its files. Until `done`, a restart may find
        either one. After an error, the old one remains.
        """
        folder, is_prepared = self._folder, False

        def work() -> None:
            nonlocal is_prepared
            if not is_prepared:
                prepare()
                is_prepared = True
            folder.write_rewritten(manifest)

        def ended(failure: str) -> None:
            if not failure:
                folder.replaced(manifest)
            elif is_prepared and folder.may_have(manifest):
                # Only the directory fsync has failed, so a power cut could still bring back the old one.
                self._world.call_at(self._world.now_ms() + RETRY_MS, lambda: self._start(work, ended))
                in_doubt(failure)
                return
            self.is_busy = False
            done(failure)

        self._start(work, ended, *files)

    def delete_history(self, done: Work) -> None:
        """Deletes the files that a rewrite has made obsolete. Failures are retried on the next call."""

        def ended(failure: str) -> None:
            self.is_busy = False
            self._folder.history_deleted(failure)
            done()

        if work := self._folder.history_deletion():
            self._start(work, ended)
        else:
            done()

    def remove_temporary(self) -> None:
        if not self.is_busy:
            with contextlib.suppress(*RESOURCE_ERRORS):
                self._world.files.remove(self._folder.path(self._folder.temporary))

    def _start(self, work: Work, ended: Done, *files: AppendFile) -> None:
        self.is_busy = True
        self.wait = start_work(self._world, work, ended, *files)
