"""Decides when an AOF must be rewritten because its disk fills up. A rewrite needs space for a base file, so
on a full disk it could never free any.
"""

from __future__ import annotations

from dataclasses import dataclass

_STEP_BYTES_MIN = 256 << 10


@dataclass(frozen=True, slots=True)
class DiskSpace:
    """`base_bytes` estimates the size of a new base file."""

    free_bytes: int
    aof_bytes: int
    base_bytes: int

    @property
    def spare_bytes(self) -> int:
        return self.free_bytes - min(self.aof_bytes, self.base_bytes)

    @property
    def needs_rewrite(self) -> bool:
        """Whether a rewrite still fits, and frees more than is spare. Freeing little is not worth a fork."""
        freed_bytes = self.aof_bytes - self.base_bytes
        return self.spare_bytes > 0 and freed_bytes > max(self.spare_bytes, self.base_bytes // 10)

    @property
    def is_ample(self) -> bool:
        """Whether the third that `allowed_bytes` leaves would hold a copy of the whole AOF."""
        return self.spare_bytes > 3 * self.aof_bytes

    @property
    def allowed_bytes(self) -> int | None:
        """How much may be written until the next measurement or the end of a rewrite, or None if waiting
        would not help. The writes during a rewrite take twice their size, because they are copied.
        """
        return max(self.spare_bytes // 3, _STEP_BYTES_MIN) if self.spare_bytes > 0 else None
