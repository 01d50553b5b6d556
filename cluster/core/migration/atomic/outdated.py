"""Recognizes keys that an atomic migration has moved away, on a node whose data predates that migration.

Such data has no record of the migration. Keys in another shard's slots normally make those slots IMPORTING,
because they may be the only copy. These are outdated instead, and `fix` would bring deleted ones back.
"""

from __future__ import annotations

from starling.cluster.core.state.state import State
from starling.protocol.gossip import slotset
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.gossip.slotset import without


class OutdatedKeys:
    """Covers a primary that restarts from an old snapshot, and a lagging replica that is promoted."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._ever_open = 0
        """The slots that this replica's primaries have moved key by key. Their keys may exist only here."""
        self._predecessor_id: str | None = None

    def marks_changed(self) -> None:
        self._ever_open |= slotset.from_slots(self._state.replicated_marks)

    def update(self) -> None:
        """Forgets the slots that have come back or are coming. Called after every input."""
        state = self._state
        if state.me.is_replica:
            state.departed, self._predecessor_id = 0, state.me.primary_id
        elif state.departed:
            importing = slotset.from_slots(state.importing) if state.importing else 0
            state.departed = without(state.departed, state.me.owned | importing)

    def among(self, filled: int) -> int:
        """Returns which of the slots that contain keys have an outdated copy of another shard's keys."""
        state = self._state
        predecessor, self._predecessor_id = state.member(self._predecessor_id or ""), None
        outdated = state.departed
        # With cluster-write-acks, only a replica that has the records is elected. Without it, a primary
        # deletes the keys of any slot that it loses, and its successor only catches up with that.
        if (
            predecessor
            and predecessor.supports(Capability.ATOMIC_MIGRATION)
            and not state.settings.write_acks
        ):
            self.marks_changed()
            outdated |= without(slotset.ALL_SLOTS, self._ever_open)
        kept = state.me.owned | state.uncovered | slotset.from_slots(state.importing)
        return without(filled & outdated, kept)
