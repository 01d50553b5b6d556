"""Background clients that keep writing to the cluster during `starling dashboard --play`, to detect lost
writes.
"""

from __future__ import annotations

from starling.tools.testing.running import RunningCluster
from starling.tools.testing.writes import Writes

INTERVAL_S = 0.05
"""The interval between the writes of each client. There is one client per primary."""


class Load:
    """Runs the background writers, and counts their writes since begin().

    Any thread may read the properties, but callers must not call the methods concurrently.
    """

    def __init__(self, cluster: RunningCluster) -> None:
        self._cluster = cluster
        self._rounds: list[Writes] = []
        self._unchecked: list[Writes] = []

    @property
    def is_running(self) -> bool:
        """Whether the background clients are writing to the cluster."""
        return bool(self._unchecked)

    @property
    def acknowledged(self) -> int:
        """The number of acknowledged writes."""
        return sum(writes.acknowledged for writes in self._rounds)

    @property
    def late(self) -> int:
        """The number of writes that were acknowledged more than a second after they were due to be sent."""
        return sum(writes.late for writes in self._rounds)

    @property
    def lost(self) -> int:
        """The number of acknowledged writes that were missing when they were read back."""
        return sum(len(writes.lost) for writes in self._rounds)

    @property
    def refusal(self) -> str:
        """The error with which writes are currently failing, or "" if they succeed."""
        return self._rounds[-1].refusal if self._rounds else ""

    @property
    def longest_gap_s(self) -> float:
        """The longest time for which a client had no write acknowledged."""
        return max((writes.longest_gap_s for writes in self._rounds), default=0.0)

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
