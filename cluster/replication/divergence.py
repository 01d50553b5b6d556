"""Tracks a replica's state after it has failed to apply a command from its primary.

The replica's data no longer matches its offset, and only a full sync repairs that. Until then the replica
keeps applying the stream, but it sends no acknowledgements, feeds no replicas, and is promoted only by force.

Normally the replica requests the full sync itself, after a delay that doubles each time. The exception is a
command that this release does not know. A full sync would not help then: the command would fail again on its
next use, and the primary's snapshot may not even load. So the replica keeps its data until it is restarted or
gets another primary.
"""

from __future__ import annotations

FIRST_DELAY_MS = 5000
DELAY_MAX_MS = 3_600_000
_SHOWN_CHARACTERS = 200


class Divergence:
    """Records that this replica failed to apply a command from its primary, and schedules the full sync that
    repairs its data.

    `error` describes the first command that failed, and is empty while the data is consistent. `good_offset`
    is a replication offset before that command. Times are monotonic.
    """

    def __init__(self) -> None:
        self.error = ""
        self.good_offset = 0
        self.count = 0
        self._resync_ms: int | None = None
        self._delay_ms = FIRST_DELAY_MS
        self._began_ms = 0

    def record_error(self, error: str, good_offset: int, now_ms: int, *, is_unknown_command: bool) -> None:
        self.count += 1
        if self.error:
            return
        self.error = " ".join(error.split())[:_SHOWN_CHARACTERS]
        self.good_offset = good_offset
        if now_ms - self._began_ms > 2 * DELAY_MAX_MS:
            self._delay_ms = FIRST_DELAY_MS
        self._began_ms = now_ms
        self._resync_ms = None if is_unknown_command else now_ms + self._delay_ms
        self._delay_ms = min(2 * self._delay_ms, DELAY_MAX_MS)

    @property
    def will_resync(self) -> bool:
        return bool(self.error) and self._resync_ms is not None

    def wants_full_sync(self, now_ms: int) -> bool:
        return bool(self.error) and self._resync_ms is not None and now_ms >= self._resync_ms

    def primary_changed(self, now_ms: int) -> None:
        self._resync_ms = now_ms

    def clear(self) -> None:
        self.error = ""

    def info_fields(self) -> dict[str, str | int]:
        """Returns the INFO replication fields about commands from the primary that this replica failed to
        apply. There are none until the first failure, so the section normally matches Redis.
        """
        if not self.count:
            return {}
        fields: dict[str, str | int] = {
            "slave_apply_status": "err" if self.error else "ok",
            "slave_apply_errors": self.count,
        }
        return fields | {"slave_apply_error": self.error} if self.error else fields
