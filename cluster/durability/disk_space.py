"""Decides when an AOF must be rewritten because its disk fills up. A rewrite needs space for a base file, so
on a full disk it could never free any.
"""

from __future__ import annotations

from dataclasses import dataclass

_STEP_BYTES_MIN = 256 << 10


@dataclass(frozen=True, slots=True, kw_only=True)
class Rewrites:
    """`is_running` also holds for a rewrite that has ended since the free space was measured."""

    is_running: bool = False
    is_scheduled: bool = False
    has_failed: bool = False


@dataclass(frozen=True, slots=True)
class SpacePlan:
    """Unless the present limit stays, `allowed_bytes` more may be written, or any amount if that is None."""

    keeps_limit: bool
    allowed_bytes: int | None
    starts_rewrite: bool


@dataclass(frozen=True, slots=True)
class DiskSpace:
    """`base_bytes` estimates the size of a new base file."""

    free_bytes: int
    aof_bytes: int
    base_bytes: int

    def plan(self, rewrites: Rewrites, *, has_limit: bool) -> SpacePlan:
        """Writes get a third of the spare space until the next measurement or the end of a rewrite, because
        a rewrite copies those that pass it. They get no limit if waiting would not help.
        """
        spare_bytes = self.free_bytes - min(self.aof_bytes, self.base_bytes)
        # A rewrite must still fit, and free more than is spare. Freeing little is not worth a fork.
        freed_bytes = self.aof_bytes - self.base_bytes
        is_needed = spare_bytes > 0 and freed_bytes > max(spare_bytes, self.base_bytes // 10)
        is_under_way = rewrites.is_running or (rewrites.is_scheduled and is_needed)
        # A rewrite keeps the space that was left for it, unless a third would hold the whole AOF again.
        keeps_limit = is_under_way and has_limit and spare_bytes <= 3 * self.aof_bytes
        is_limited = spare_bytes > 0 and not rewrites.has_failed
        return SpacePlan(
            keeps_limit=keeps_limit and not rewrites.has_failed,
            allowed_bytes=max(spare_bytes // 3, _STEP_BYTES_MIN) if is_limited else None,
            starts_rewrite=is_needed and not is_under_way,
        )
