"""Puts the files of an AOF rewrite in place on a thread, because each step waits for an fsync."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log, Throttle
from starling.cluster.node.world import World
from starling.protocol.aof_manifest import Manifest

RETRY_MS = 1000
ERROR_LOG_INTERVAL_MS = 30_000


class AofInstaller:
    """Runs one job at a time, which cannot be cancelled. While `is_busy`, nothing else may change the AOF
    directory.
    """

    def __init__(self, world: World, log: Log, folder: AofFolder) -> None:
        self._world = world
        self._folder = folder
        self._log_throttled = Throttle(log, world.now_ms, ERROR_LOG_INTERVAL_MS)
        self.is_busy = False

    def install(self, manifest: Manifest, done: Callable[[str], None]) -> None:
        """Switches to a manifest whose files are fsynced. Calls `done` with "", or with an error message if
        the old manifest remains. Until then, a restart may find either one.
        """
        folder = self._folder

        def ended(error: Exception | None) -> None:
            if error is None:
                folder.replaced(manifest)
            elif folder.may_have(manifest):
                # Only the directory fsync has failed, so a power cut could still bring back the old one.
                self._log_throttled("warning", f"Can't fsync the AOF manifest: {error_text(error)}")
                self._world.call_at(self._world.now_ms() + RETRY_MS, start)
                return
            self.is_busy = False
            done("" if error is None else error_text(error))

        start = partial(self._start, partial(folder.write_rewritten, manifest), ended)
        start()

    def delete_history(self, done: Callable[[], None]) -> None:
        """Deletes the files that a rewrite has made obsolete. Failures are retried on the next call."""

        def ended(error: Exception | None) -> None:
            self.is_busy = False
            self._folder.history_deleted(error)
            done()

        if work := self._folder.history_deletion():
            self._start(work, ended)
        else:
            done()

    def _start(self, work: Callable[[], None], ended: Callable[[Exception | None], None]) -> None:
        self.is_busy = True
        try:
            self._world.in_background(work, ended)
        except RESOURCE_ERRORS as error:
            ended(error)
