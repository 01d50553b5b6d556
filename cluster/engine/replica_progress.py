"""Tracks how far a primary's in-sync replicas have acknowledged its writes (cluster-write-acks)."""

from __future__ import annotations

from collections.abc import Iterable


class ReplicaProgress:
    """The acknowledgements that a primary has received since its promotion, by node id.

    - `late`: the replicas that are slow enough to leave the in-sync set, if enough others remain.
    - `stalled`: those that have been late for so long that writes no longer wait for them.
    - `disconnected`: those that have closed their replication link themselves, and not acknowledged since.
    """

    def __init__(self) -> None:
        self.late: set[str] = set()
        self.stalled: set[str] = set()
        self.disconnected: set[str] = set()
        self._acked: dict[str, int] = {}
        self._awaited: dict[str, tuple[int, int]] = {}
        """The offset that each replica must acknowledge next, and the time since when."""
        self._assumed: dict[str, int] = {}

    def acked(self, node_id: str, offset: int) -> None:
        self._acked[node_id] = max(offset, self._acked.get(node_id, -1))
        self._assumed.pop(node_id, None)
        self.disconnected.discard(node_id)

    def forget_beyond(self, offset: int) -> None:
        self._acked = {node_id: min(acked, offset) for node_id, acked in self._acked.items()}

    def has_acked(self, node_id: str, offset: int = 0) -> bool:
        return self._acked.get(node_id, -1) >= offset

    def assume(self, node_id: str, offset: int) -> None:
        """Records that a disconnected node has the data up to `offset`. It is stalled until its first ack."""
        self._assumed[node_id] = offset

    def offset_of(self, node_id: str) -> int:
        return self._acked.get(node_id, self._assumed.get(node_id, -1))

    def update(
        self, members: Iterable[str], written: int, now_ms: int, late_ms: int, stalled_ms: int
    ) -> None:
        """Recomputes which of `members` are late or stalled. `written` is the offset of the latest write."""
        self.late.clear()
        self.stalled.clear()
        for each in members:
            offset, since_ms = self._awaited.get(each, (-1, now_ms))
            if each not in self._assumed and self.has_acked(each, offset):
                self._awaited[each] = (written, now_ms)
            elif each in self._assumed or now_ms - since_ms > stalled_ms:
                self.late.add(each)
                self.stalled.add(each)
            elif now_ms - since_ms > late_ms:
                self.late.add(each)
