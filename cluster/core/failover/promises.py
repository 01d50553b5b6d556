"""The promises behind other nodes' read leases (read_lease.py), from the side of the node that gives them.

A probe ack promises for the sender's node timeout, and states that duration. The promise holds even if
cluster-node-timeout is lowered afterwards, by CONFIG SET or across a restart.
"""

from __future__ import annotations


class Promises:
    """Remembers until when each primary may serve reads on the strength of this node's probe acks."""

    def __init__(self) -> None:
        self.ends_ms: dict[str, int] = {}
        """By primary id."""
        self.unknown_ends_ms = 0
        """Until when any primary may hold a promise that this node does not remember, as after a restart."""
        self.longest_ms = 0
        """The longest stated duration of a promise that may still hold. It is saved in nodes.conf."""
        self._longest_ends_ms = 0

    def give(self, primary_id: str, ends_ms: int) -> None:
        self.ends_ms[primary_id] = max(ends_ms, self.ends_ms.get(primary_id, 0))

    def assume_unknown(self, ends_ms: int) -> None:
        self.unknown_ends_ms = max(ends_ms, self.unknown_ends_ms)

    def note_duration(self, now_ms: int, duration_ms: int) -> bool:
        """Records the duration of a promise. Returns whether `longest_ms` has changed and must be saved."""
        before = self.longest_ms
        if duration_ms >= before or now_ms >= self._longest_ends_ms:
            self.longest_ms, self._longest_ends_ms = duration_ms, now_ms + duration_ms
        return self.longest_ms != before

    def running(self, now_ms: int) -> dict[str, int]:
        """Returns the ends of the promises that still hold, by primary id."""
        return {each: ends_ms for each, ends_ms in self.ends_ms.items() if ends_ms > now_ms}
