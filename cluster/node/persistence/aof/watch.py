"""Checks that a restart would still find the AOF, and that its disk has space for a rewrite.

Writes to a deleted or hidden file succeed, so nothing else would notice. The check runs on a thread, because
it may hang on a network file system.
"""

from __future__ import annotations

from starling.cluster.durability.aof_queue import CUT
from starling.cluster.durability.disk_space import DiskSpace, Rewrites
from starling.cluster.node.persistence.aof.cut import start_work
from starling.cluster.node.persistence.aof.rewrite import AofRewriter
from starling.cluster.node.persistence.aof.writer import ERROR_LOG_INTERVAL_MS, AofWriter
from starling.cluster.node.persistence.directory.claims import FileClaims
from starling.cluster.node.runtime.log import Log, Throttle
from starling.cluster.node.world import AppendFile, World
from starling.cluster.server.server import Server

INTERVAL_MS = 1000


class AofWatch:
    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        aof: AofWriter,
        rewriter: AofRewriter,
        claims: FileClaims,
    ) -> None:
        self._world, self._log, self._server = world, log, server
        self._aof, self._rewriter, self._claims = aof, rewriter, claims
        self._log_throttled = Throttle(log, world.now_ms, ERROR_LOG_INTERVAL_MS)
        self._is_checking, self._due_ms = False, 0

    def _file(self) -> AppendFile | None:
        """Returns the current file, unless it is unlisted, being replaced, or in an earlier `dir`."""
        aof = self._aof
        return (
            aof.file if aof.queue.has_base and self._claims.is_aof_here and aof.queue.job is not CUT else None
        )

    def tick(self) -> None:
        aof, now_ms, file = self._aof, self._world.now_ms(), self._file()
        if not self._claims.is_aof_here:
            aof.limit_writes(None)
        if file is None or self._is_checking or (now_ms < self._due_ms and not aof.queue.is_at_limit()):
            return
        files, folder, directory = self._world.files, aof.folder, self._server.options.dir
        *others, last = [folder.manifest_path, *(folder.path(each.name) for each in folder.manifest.files)]
        size_bytes = aof.queue.written.end_bytes - aof.file_start
        lost, free_bytes, was_rewriting = "", None, self._rewriter.is_running

        def check() -> None:
            nonlocal lost, free_bytes
            missing = (each for each in others if not files.inode(each)[0])
            lost = next(missing, "") if file.is_at(directory, last, size_bytes) else last
            free_bytes = files.free_bytes()

        def checked(_failure: str) -> None:
            self._is_checking = False
            if file is not self._file() or directory != self._server.options.dir:
                return
            if lost:
                self._log("warning", f"{lost} has been deleted, replaced or cut. Writing a new AOF.")
                self._rewriter.replace_lost_files(f"{lost} is lost, and a new AOF is not complete yet")
            else:
                self._limit(free_bytes, is_rewriting=was_rewriting or self._rewriter.is_running)

        self._is_checking, self._due_ms = True, now_ms + INTERVAL_MS
        start_work(self._world, check, checked, file)

    def _limit(self, free_bytes: int | None, *, is_rewriting: bool) -> None:
        aof, rewriter = self._aof, self._rewriter
        if free_bytes is None or not self._server.options.auto_aof_rewrite_percentage:
            aof.limit_writes(None)
            return
        rewrites = Rewrites(
            is_running=is_rewriting, is_scheduled=rewriter.is_scheduled, has_failed=not rewriter.last_ok
        )
        space = DiskSpace(free_bytes, aof.size_bytes, rewriter.next_base_bytes())
        plan = space.plan(rewrites, has_limit=aof.queue.limit_bytes >= 0)
        if not plan.keeps_limit:
            aof.limit_writes(plan.allowed_bytes)
        elif aof.queue.is_at_limit():
            self._log_throttled(
                "warning", "Writes wait for the AOF rewrite, because the disk is nearly full."
            )
        # The files that an earlier rewrite has kept for replicas go first.
        if plan.starts_rewrite and not aof.backlog.free_disk():
            self._log(
                "notice", f"Starting automatic rewriting of AOF, because only {free_bytes} bytes are free"
            )
            rewriter.schedule()
