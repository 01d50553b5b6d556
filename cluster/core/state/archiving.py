"""Whether the cluster expects an archiver."""

from __future__ import annotations

from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.messages import COUNTER_MAX


class Archiving:
    """`changes` counts how often archiving has begun or been retired, so it is odd while one is expected.

    Every probe carries it, and the highest count wins. A new member, or one that was down, therefore learns
    the last change, and cannot undo it.
    """

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self.changes = 0

    @property
    def is_expected(self) -> bool:
        return self.changes % 2 == 1

    def restore(self, changes: int) -> None:
        self.changes = changes

    def expect(self, *, is_expected: bool) -> None:
        self.merge(self.changes + (is_expected != self.is_expected))

    def merge(self, changes: int) -> None:
        if self.changes < changes <= COUNTER_MAX:
            self.changes = changes
            self._outbox.save(now=True)
