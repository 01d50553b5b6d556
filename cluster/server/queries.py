"""The state that long queries and the FT commands keep between requests, apart from the indexes."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.search.aggregation.cursors import Cursors
from starling.cluster.search.budget import QueryMemory


class Queries:
    def __init__(self, maxmemory: Callable[[], int], monotonic_ms: Callable[[], int]) -> None:
        self._monotonic_ms = monotonic_ms
        self.memory = QueryMemory(maxmemory)
        self.cursors = Cursors(self.memory)
        self.deletions: list[Callable[[list[bytes]], None]] = []
        """For each FT.DROPINDEX DD under way, deletes those of some keys that it has yet to reach."""
        self.waiting: dict[object, None] = {}
        """The long queries that found the account full, oldest first."""
        self.postponed: list[Callable[[], None]] = []
        """Each is called once, by the next tick, ack, fsync, drop of an index or end of a long query."""
        self.visible_slots = -1, 0
        """In a sharded cluster, a count of the core's inputs, and the slots that then had documents."""
        self.await_acks: Callable[[], Callable[[], bool]] = lambda: lambda: True
        """Returns a test of whether all writes so far are safe from loss, and so may be read."""

    def tick(self) -> None:
        self.cursors.expire(self._monotonic_ms())
        self.resume()

    def resume(self) -> None:
        calls, self.postponed = self.postponed, []
        for call in calls:
            call()
