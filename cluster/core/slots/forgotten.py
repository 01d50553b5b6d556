"""Finds the slots that a restart has left without an owner at the end of a key-by-key move.

Without cluster-write-acks, nodes.conf may list a slot under the other side of the move, which does not claim
it, while the members know it as ours:

- A target announces a slot before the fsync, so a power cut can leave it listed under the source.
- A source that gets SETSLOT NODE first lists the slot under the target, which may never get that command.

A member that sees such slots vanish from our claim sends us the previous claim.
"""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.core.peers import Peer
from starling.protocol.gossip.slotset import without

REPORT_MS = 10_000
"""How long a member's report counts. The other side's claim may arrive after it."""


class ForgottenSlots:
    def __init__(self, others: Iterable[Peer] = (), config_epoch: int = 0, current_epoch: int = 0) -> None:
        """The arguments are from nodes.conf."""
        self.config_epoch = config_epoch
        self.was_target = config_epoch == current_epoch
        """A target takes the greatest epoch, and fsyncs that before its first claim."""
        self._listed = {peer.node_id: peer.claims for peer in others if peer.claims}
        self._reported = self._until_ms = 0

    def report(self, slots: int, now_ms: int) -> None:
        """Notes slots that a member knew as ours, and that we do not claim."""
        if slots := slots & sum(self._listed.values()):
            self._reported, self._until_ms = self.reported(now_ms) | slots, now_ms + REPORT_MS

    def reported(self, now_ms: int) -> int:
        return self._reported if now_ms < self._until_ms else 0

    def pop(self, slots: int) -> dict[str, int]:
        """Stops tracking these slots, and returns them by their owner in nodes.conf."""
        found = {node_id: slots & listed for node_id, listed in self._listed.items() if slots & listed}
        for node_id, each in found.items():
            self._listed[node_id] ^= each
        self._reported = without(self._reported, slots)
        return found
