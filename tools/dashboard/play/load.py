"""Background clients that keep writing to the cluster during `starling dashboard --play`, to detect lost
writes.
"""

from __future__ import annotations

import threading
import time
from contextlib import suppress

from starling.tools.dashboard.play import api
from starling.tools.lib.errors import AdminError
from starling.tools.testing.running import RunningCluster
from starling.tools.testing.writes import Writes

INTERVAL_S = 0.05
"""The interval between the writes of each client. There is one client per primary."""
_READ_EVERY_S = 5.0


class Load:
    """Runs the background writers, and counts their writes since begin().

    Any thread may read the counters or call read_back(), but callers must not call begin(), check() or end()
    concurrently.
    """

    def __init__(self, cluster: RunningCluster) -> None:
        self._cluster = cluster
        self._rounds: list[Writes] = []
        self._stored: list[Writes] = []
        """The rounds whose keys have not been deleted yet."""
        self._keys_lock = threading.Lock()
        """Keeps read_back() from taking the keys that we delete for lost writes."""
        self._read_in: object = None
        """The cluster's condition before the last read_back(), or None if that failed."""
        self._read_at_s = 0.0

    def _condition(self) -> object:
        """Returns a value that changes with each fault, recovery and restart, whoever has caused it."""
        return [(node.pid, node.is_running) for node in list(self._cluster.nodes)], self._cluster.faults

    @property
    def lost(self) -> int:
        """The number of acknowledged writes that were missing when they were read back."""
        return sum(len(writes.lost) for writes in self._rounds)

    @property
    def longest_gap_s(self) -> float:
        """The longest time for which a client had no write acknowledged."""
        return max((writes.longest_gap_s for writes in self._rounds), default=0.0)

    def to_json(self) -> api.Load:
        is_known = self._read_in == self._condition()
        rounds = self._rounds
        return {
            "is_running": bool(self._stored),
            "writes": sum(writes.acknowledged for writes in rounds),
            "checked": sum(writes.checked for writes in rounds) if is_known else None,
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
        self._stored = [*self._stored, writes]

    def read_back(self) -> None:
        """Counts the lost writes if the cluster's condition has changed, or the count is a few seconds old.

        It needs no healthy cluster. While some keys cannot be read, the count is unknown.
        """
        condition = self._condition()
        if condition == self._read_in and time.monotonic() < self._read_at_s + _READ_EVERY_S:
            return
        with self._keys_lock:
            is_read = False
            with suppress(AdminError):  # No node may be running.
                is_read = bool(self._stored) and not any(writes.read_back() for writes in self._stored)
            self._read_in, self._read_at_s = condition if is_read else None, time.monotonic()

    def check(self) -> None:
        """Waits for a healthy cluster, reads back all acknowledged writes to count the lost ones, and deletes
        their keys.

        The background clients keep writing to new keys in the meantime. Raises AdminError if the cluster does
        not become healthy.
        """
        self._cluster.wait_ok()
        written = self._stored
        self._write()
        for writes in written:
            writes.end()
            with self._keys_lock:
                writes.check()
                self._stored = [each for each in self._stored if each is not writes]
                writes.clear()
        self.read_back()

    def end(self) -> None:
        """Stops the writers and deletes their keys where possible."""
        with self._keys_lock:
            for writes in self._stored:
                writes.end()
                writes.clear()
            self._stored, self._read_in = [], None
