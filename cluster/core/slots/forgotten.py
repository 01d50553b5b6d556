"""Finds the slots that a power cut has made the target of a key-by-key move forget.

Without cluster-write-acks, a target announces a slot before the fsync, so its nodes.conf may still list the
slot under the source. A member that sees such slots vanish from our claim sends us the previous claim.

A source gets such reports too, and must ignore them, because it lacks the keys. The epochs tell the two
apart: a target fsyncs the greatest epoch before its first claim, and a source raises currentEpoch beyond its
own.
"""

from __future__ import annotations

from starling.protocol.gossip.slotset import without

REPORT_MS = 10_000
"""How long a member's report counts. The source's claim may arrive after it."""


class ForgottenSlots:
    def __init__(self, listed: int = 0, config_epoch: int = 0) -> None:
        """Takes the other members' slots and our config epoch from nodes.conf."""
        self._listed, self.config_epoch = listed, config_epoch
        self._reported = self._until_ms = 0

    def report(self, slots: int, now_ms: int) -> None:
        """Notes slots that a member knew as ours, and that we do not claim."""
        if slots := slots & self._listed:
            self._reported, self._until_ms = self.reported(now_ms) | slots, now_ms + REPORT_MS

    def reported(self, now_ms: int) -> int:
        return self._reported & self._listed if now_ms < self._until_ms else 0

    def discard(self, slots: int) -> None:
        self._listed = without(self._listed, slots)
