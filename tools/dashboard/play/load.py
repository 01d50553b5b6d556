"""Background clients that keep writing to the cluster during `starling dashboard --play`, to detect lost
writes.
"""

from __future__ import annotations

from starling.tools.dashboard.play import api
from starling.tools.testing.running import RunningCluster
from starling.tools.testing.writes import Writes

INTERVAL_S = 0.05
"""The interval between the writes of each client. There is one client per primary."""


class Load:
    """Runs the background writers, and counts their writes since begin().

    Any thread may read the counters, but callers must not call begin(), check() or end() concurrently.
    """

    def __init__(self, cluster: RunningCluster) -> None:
        self._cluster = cluster
        self._rounds: list[Writes] = []
        self._unchecked: list[Writes] = []

    @property
    def lost(self) -> int:
        """The number of acknowledged writes that were missing when they were read back."""
        return sum(len(writes.lost) for writes in self._rounds)

    @property
    def longest_gap_s(self) -> float:
        """The longest time for which a client had no write acknowledged."""
        return max((writes.longest_gap_s for writes in self._rounds), default=0.0)

    def to_json(self) -> api.Load:
        rounds = self._rounds
        return {
            "is_running": bool(self._unchecked),
            "writes": sum(writes.acknowledged for writes in rounds),
            "lost": self.lost,
            "late": sum(writes.late for writes in rounds),
            "longest_wait_ms": round(1000 * self.longest_gap_s),
            "refusal": rounds[-1].refusal if rounds else "",
        }

    def begin(self) -> None:
        """Resets the counters and starts writing. Raises AdminError if the cluster rejects writes."""
        self.end()
        self._rounds = []
        self._write()

    def _write(self) -> None:
        writes = self._cluster.writes(INTERVAL_S)
        writes.begin()
        self._rounds = [*self._rounds, writes]
        self._unchecked.append(writes)

    def check(self) -> None:
        """Waits for a healthy cluster, reads back all acknowledged writes to count the lost ones, and deletes
        their keys.

        The background clients keep writing to new keys in the meantime. Raises AdminError if the cluster does
        not become healthy.
        """
        self._cluster.wait_ok()
        written = list(self._unchecked)
        self._write()
        for writes in written:
            writes.end()
            writes.check()
            self._unchecked.remove(writes)
            writes.clear()

    def end(self) -> None:
        """Stops the writers and deletes their keys where possible."""
        for writes in self._unchecked:
            writes.end()
            writes.clear()
        self._unchecked.clear()
