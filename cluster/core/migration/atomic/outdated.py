"""Recognizes keys that an atomic migration has moved away, on a node whose data predates that migration.

Such data has no record of the migration. Keys in another shard's slots normally make those slots IMPORTING,
because they may be the only copy. These are outdated instead, and `fix` would bring deleted ones back.
"""

from __future__ import annotations

from starling.cluster.core.state import parts
from starling.protocol.gossip import slotset
from starling.protocol.gossip.slotset import without
from starling.protocol.values import component


@component
class OutdatedKeys:
    """Covers a primary that restarts from an old snapshot, and a lagging replica that is promoted."""

    _env: parts.Environment
    _members: parts.Members
    _slot_map: parts.SlotMap

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._ever_open = 0
        """The slots that this replica's primaries have moved key by key. Their keys may exist only here."""
        self._predecessor_id: str | None = None

    def marks_changed(self) -> None:
        self._ever_open |= slotset.from_slots(self._slot_map.replicated_marks)

    def update(self) -> None:
        """Forgets the slots that have come back or are coming. Called after every input."""
        if self._me.is_replica:
            self._predecessor_id = self._me.primary_id
        if self._slot_map.departed:
            importing = slotset.from_slots(self._slot_map.importing) if self._slot_map.importing else 0
            back = slotset.ALL_SLOTS if self._me.is_replica else self._me.owned | importing
            self._slot_map.forget_departed(back)

    def among(self, filled: int) -> int:
        """Returns which of the slots that contain keys have an outdated copy of another shard's keys."""
        predecessor, self._predecessor_id = self._members.get(self._predecessor_id or ""), None
        outdated = self._slot_map.departed
        # With cluster-write-acks, only a replica that has the records is elected. Without it, a primary
        # deletes the keys of any slot that it loses, and its successor only catches up with that.
        if predecessor and not self._env.settings.write_acks:
            self.marks_changed()
            outdated |= without(slotset.ALL_SLOTS, self._ever_open)
        kept = self._me.owned | self._slot_map.uncovered | slotset.from_slots(self._slot_map.importing)
        return without(filled & outdated, kept)
