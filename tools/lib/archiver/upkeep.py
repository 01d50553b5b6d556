"""Decides when to merge segments and when to delete old objects. One such job runs at a time."""

from __future__ import annotations

from concurrent.futures import Future
from functools import partial

from starling.tools.lib.archiver.audit import Audit
from starling.tools.lib.archiver.context import Context, failure_of
from starling.tools.lib.archiver.merging import Progress, merge_block
from starling.tools.lib.archiver.retention import expire
from starling.tools.lib.archives import names
from starling.tools.lib.archives.points import Point

_EXPIRY_MS_MAX = 1_800_000
_RETRY_MS = 30_000


class Upkeep:
    def __init__(self, context: Context, audit: Audit) -> None:
        self._context, self._audit = context, audit
        self._boundary: Point | None = None
        """The oldest point that is to stay."""
        self._merging: Future[Progress] | None = None
        self._expiring: Future[Point | None] | None = None
        self._start, self._merged_block, self._merge_ms = 1, 0, 0
        self._expired_ms: int | None = None
        self._keep_ms = audit.keep_ms

    @property
    def floor(self) -> int:
        return 0 if self._boundary is None else self._boundary.serial

    def poll(self, stored: int, *, is_failing: bool) -> None:
        """`stored` is the last segment in the archive. A storage that `is_failing` may be full."""
        self._collect()
        if self._merging is not None or self._expiring is not None or not stored:
            return
        context, keep_ms, now_ms = self._context, self._audit.keep_ms, self._context.now.monotonic_ms
        if keep_ms != self._keep_ms:
            self._keep_ms, self._expired_ms = keep_ms, None
        may_merge = now_ms >= self._merge_ms and not is_failing
        has_backlog = self._start < names.block_start(stored)
        pause_ms = min(keep_ms // 4, _RETRY_MS if is_failing else _EXPIRY_MS_MAX)
        is_due = self._expired_ms is None or now_ms - self._expired_ms >= pause_ms
        # Retention lists the whole archive, which is cheap only once that is merged.
        if is_due and not (has_backlog and may_merge):
            self._expired_ms = now_ms
            oldest_ms = context.clock.uptime_ms - keep_ms
            self._expiring = context.use_storage(
                partial(expire, self._boundary, oldest_ms, is_failing=is_failing)
            )
        elif may_merge and (has_backlog or self._merged_block != names.block_start(stored, names.BLOCKS[0])):
            self._merged_block = names.block_start(stored, names.BLOCKS[0])
            self._merging = context.use_storage(
                partial(merge_block, self._start, stored, {*self._audit.damaged})
            )

    def _collect(self) -> None:
        warnings = self._context.warnings
        if (merging := self._merging) is not None and merging.done():
            self._merging, failure = None, failure_of(merging)
            warnings.report("merging", failure and f"cannot merge old segments: {failure}")
            if failure:
                self._merge_ms = self._context.now.monotonic_ms + _RETRY_MS
            else:
                self._start = merging.result().start
                self._audit.note_damage(merging.result().damaged)
        if (expiring := self._expiring) is not None and expiring.done():
            self._expiring, failure = None, failure_of(expiring)
            warnings.report("retention", failure and f"cannot delete old objects: {failure}")
            if not failure:
                self._audit.forget_before(self._boundary.needs if self._boundary else 0)
                self._boundary = expiring.result()
