"""What `starling archive` last reported to this node. Times are monotonic."""

from __future__ import annotations

from typing import Protocol

from starling.cluster.spec.options import ServerOptions

DEFAULT_MAX_LAG_S = 60


class Expectation(Protocol):
    """Whether an archiver has reported, and has not been retired since."""

    @property
    def is_set(self) -> bool: ...

    def set(self, *, is_set: bool) -> None: ...


class ArchiveReport:
    """Keeps the time of the newest restore point, so that the lag grows after the archiver has died."""

    def __init__(self, options: ServerOptions) -> None:
        self._options = options
        self._expectation: Expectation | None = None
        self._point_ms: int | None = None
        self._reported_ms, self._has_point = 0, False

    def keep_in(self, expectation: Expectation) -> None:
        self._expectation = expectation

    @property
    def _is_expected(self) -> bool:
        return self._expectation is not None and self._expectation.is_set

    @property
    def point_ms(self) -> int | None:
        """A report no longer counts once another member has been told of the retirement."""
        return self._point_ms if self._is_expected else None

    def retire(self) -> None:
        self._point_ms = None
        if self._expectation is not None:
            self._expectation.set(is_set=False)

    def record(self, lag_ms: int, now_ms: int) -> None:
        """Only the first report without a point sets the time, or a stuck archiver would seem current."""
        self._reported_ms, self._has_point = now_ms, lag_ms >= 0
        if self._has_point or self.point_ms is None:
            self._point_ms = now_ms - max(0, lag_ms)
        if self._expectation is not None:
            self._expectation.set(is_set=True)

    def info_fields(self, now_ms: int) -> dict[str, str | int]:
        """Returns nothing unless this node expects reports."""
        if not (self._is_expected or self._options.recovery_max_lag):
            return {}
        limit_s = self._options.recovery_max_lag or DEFAULT_MAX_LAG_S
        if self.point_ms is None:
            return {"archive_status": "no-report", "archive_max_lag_seconds": limit_s}
        return {
            "archive_status": "ok" if self._has_point else "no-point",
            "archive_max_lag_seconds": limit_s,
            "archive_lag_ms": now_ms - self.point_ms,
            "archive_report_age_ms": now_ms - self._reported_ms,
        }
