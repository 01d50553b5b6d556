"""What `starling archive` last reported to this node. Times are monotonic."""

from __future__ import annotations

from starling.cluster.spec.options import ServerOptions

DEFAULT_MAX_LAG_S = 60


class ArchiveReport:
    """Keeps the time of the newest restore point, so that the lag grows after the archiver has died."""

    def __init__(self, options: ServerOptions) -> None:
        self._options = options
        self.clear()

    def clear(self) -> None:
        self.point_ms: int | None = None
        self._reported_ms, self._has_point = 0, False

    def record(self, lag_ms: int, now_ms: int) -> None:
        """Only the first report without a point sets the time, or a stuck archiver would seem current."""
        self._reported_ms, self._has_point = now_ms, lag_ms >= 0
        if self._has_point or self.point_ms is None:
            self.point_ms = now_ms - max(0, lag_ms)

    def info_fields(self, now_ms: int) -> dict[str, str | int]:
        """Returns nothing unless this node expects reports."""
        limit_s = self._options.recovery_max_lag
        if self.point_ms is None:
            return {"archive_status": "no-report", "archive_max_lag_seconds": limit_s} if limit_s else {}
        return {
            "archive_status": "ok" if self._has_point else "no-point",
            "archive_max_lag_seconds": limit_s or DEFAULT_MAX_LAG_S,
            "archive_lag_ms": now_ms - self.point_ms,
            "archive_report_age_ms": now_ms - self._reported_ms,
        }
