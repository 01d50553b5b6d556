"""Tracks how far a primary's in-sync replicas have acknowledged its writes (cluster-write-acks)."""

from __future__ import annotations

from collections.abc import Iterable


class Progress:
    """How far one replica has come."""

    def __init__(self) -> None:
        self.offset = -1
        """The offset that it has acknowledged."""
        self.awaited, self.since_ms = -1, 0
        """The offset that it must acknowledge next, and the time since when."""
        self.lag_ms = 0
        """How long the previous wait took."""

    def await_next(self, written: int, now_ms: int) -> None:
        """Begins the wait for the latest write, unless an earlier one is still awaited."""
        if self.offset >= self.awaited:
            self.lag_ms = now_ms - self.since_ms
            self.awaited, self.since_ms = written, now_ms


class ReplicaProgress:
    """The acknowledgements that a primary has received since its promotion, by node id.

    - `late`: the replicas that are slow enough to leave the in-sync set, if enough others remain.
    - `stalled`: those that have been late for so long that writes no longer wait for them.
    - `disconnected`: those that have closed their replication link themselves, and not acknowledged since.
    - `leaving`: those that have announced their shutdown, and not acknowledged on a new link since.
    """

    def __init__(self) -> None:
        self.late: set[str] = set()
        self.stalled: set[str] = set()
        self.disconnected: set[str] = set()
        self.leaving: set[str] = set()
        self._by_node: dict[str, Progress] = {}

    def of(self, node_id: str) -> Progress:
        progress = self._by_node.get(node_id)
        if progress is None:
            progress = self._by_node[node_id] = Progress()
        return progress

    def acked(self, node_id: str, offset: int) -> Progress:
        progress = self.of(node_id)
        progress.offset = max(offset, progress.offset)
        if self.disconnected:
            self.disconnected.discard(node_id)
        return progress

    def forget_beyond(self, offset: int) -> None:
        for each in self._by_node.values():
            each.offset = min(each.offset, offset)

    def keep_only(self, node_ids: set[str]) -> None:
        """Forgets the other replicas, which may return with less data."""
        self._by_node = {key: each for key, each in self._by_node.items() if key in node_ids}

    def is_close(self, node_id: str, lag_ms: int) -> bool:
        """Returns whether a replica keeps up well enough to join the in-sync set."""
        is_quick = self.has_acked(node_id) and self.of(node_id).lag_ms <= lag_ms
        return is_quick and node_id not in self.late and node_id not in self.leaving

    def has_acked(self, node_id: str, offset: int = 0) -> bool:
        progress = self._by_node.get(node_id)
        return (-1 if progress is None else progress.offset) >= offset

    def update(
        self, members: Iterable[str], written: int, now_ms: int, late_ms: int, stalled_ms: int
    ) -> None:
        """Recomputes which of `members` are late or stalled. `written` is the offset of the latest write."""
        self.late, self.stalled = set(), set()
        for each in members:
            progress = self.of(each)
            progress.await_next(written, now_ms)
            if now_ms - progress.since_ms > stalled_ms:
                self.late.add(each)
                self.stalled.add(each)
            elif now_ms - progress.since_ms > late_ms:
                self.late.add(each)
