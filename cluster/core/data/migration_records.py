"""The record of an atomic slot migration on one of its two shards, its phases, and its text form."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import field
from enum import StrEnum, auto
from functools import lru_cache

from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import VERSION_MAX
from starling.protocol.values import value

MIGRATIONS_MAX = 256
"""The most migrations in which one node takes part at a time."""
_ID_LENGTH = 40
_HEX = frozenset("0123456789abcdef")


class Phase(StrEnum):
    """How far a migration has come on one shard. The names are stored in files, so they must not change."""

    # On the source
    COPYING = auto()
    """The source serves the slots, and sends their keys and writes to the target."""
    HOLDING = auto()
    """The source postpones requests for the slots until the target is ready. It may still give up."""
    COMMITTED = auto()
    """The target may claim the slots. The source never serves them again, unless the target shard says that
    it has no copy, or is removed from the cluster.
    """
    RELEASED = auto()
    """The target has claimed the slots. The source keeps its copy until a majority knows of that."""
    TRIMMING = auto()
    """The migration is over, and the source deletes the keys of the slots that it does not own."""

    # On the target
    IMPORTING = auto()
    """The target receives keys and hides them. It may give up."""
    READY = auto()
    """The target has all keys. It keeps them until a majority knows of its claim, or until the source shard
    says that it has kept the slots.
    """
    DISCARDING = auto()
    """The migration has failed, and the target deletes the keys of the slots that it does not own."""


TRANSITIONS: dict[Phase, tuple[Phase, ...]] = {
    Phase.COPYING: (Phase.HOLDING,),
    Phase.HOLDING: (Phase.COMMITTED,),
    Phase.COMMITTED: (Phase.RELEASED, Phase.TRIMMING),
    Phase.RELEASED: (Phase.TRIMMING,),
    Phase.TRIMMING: (),
    Phase.IMPORTING: (Phase.READY, Phase.DISCARDING),
    Phase.READY: (Phase.DISCARDING,),
    Phase.DISCARDING: (),
}
"""The phases that may follow each phase. A migration that leaves no keys to delete just loses its record."""

UNRECORDED = frozenset((Phase.COPYING, Phase.HOLDING))
"""The phases that exist only in the source primary's memory, so that a restart or failover ends them."""
RECORDED = frozenset(Phase) - UNRECORDED
HANDED_OVER = frozenset((Phase.COMMITTED, Phase.RELEASED))
"""The phases in which the target may be serving the slots. They are saved in the source's nodes.conf too."""
HELD = HANDED_OVER | {Phase.HOLDING}
UNDECIDED = HELD | {Phase.READY}
ENDED = frozenset((Phase.TRIMMING, Phase.DISCARDING))
_ON_TARGET = frozenset((Phase.IMPORTING, Phase.READY, Phase.DISCARDING))


@value
class SlotMigration:
    """One shard's record of a migration. `slots` is a bitmap.

    `peer_id` is the last known primary of the other shard, and `peer_shard_id` the id of that shard. A
    primary of that shard with a config epoch below `peer_epoch` has been replaced, and is not listened to.
    """

    migration_id: str
    slots: int = field(repr=False)
    phase: Phase
    peer_id: str
    peer_shard_id: str
    peer_epoch: int

    @property
    def is_export(self) -> bool:
        """Whether this shard is the migration's source."""
        return self.phase not in _ON_TARGET


def is_id(text: str) -> bool:
    """Returns whether `text` has the form of a node, shard or migration id: 40 hex digits."""
    return len(text) == _ID_LENGTH and _HEX.issuperset(text)


@lru_cache(maxsize=16)
def slots_text(slots: int) -> str:
    """Formats a slot bitmap as ranges, such as "0-99,200-200". Each write of nodes.conf needs it again."""
    return slotset.ranges_text(slotset.to_ranges(slots), ",")


def to_text(records: Iterable[SlotMigration]) -> str:
    """Formats records as one string without spaces, for nodes.conf and the replication stream."""
    return ";".join(
        f"{each.migration_id}:{each.phase}:{each.peer_id}:{each.peer_shard_id}:{each.peer_epoch}:"
        f"{slots_text(each.slots)}"
        for each in records
    )


def from_text(text: str) -> dict[str, SlotMigration]:
    """Parses the result of to_text() into records by migration id. Raises ValueError if it is malformed."""
    records = {}
    parts = text.split(";") if text else []
    if len(parts) > 2 * MIGRATIONS_MAX:
        raise ValueError("too many migrations")
    for part in parts:
        # A later release may append fields.
        migration_id, phase, peer_id, shard_id, epoch, slots, *_ = part.split(":")
        if not all(map(is_id, (migration_id, peer_id, shard_id))) or not 0 <= int(epoch) < VERSION_MAX:
            raise ValueError("invalid id or epoch")
        if Phase(phase) in UNRECORDED:
            raise ValueError(f"unexpected phase {phase}")
        mask = parse_slots(slots)
        records[migration_id] = SlotMigration(migration_id, mask, Phase(phase), peer_id, shard_id, int(epoch))
    return records


def parse_slots(text: str) -> int:
    """Parses the result of slots_text() for at least one slot. Raises ValueError."""
    return slotset.from_ranges(map(_parse_range, text.split(",")))


def _parse_range(text: str) -> tuple[int, int]:
    first, last = map(int, text.split("-"))
    if not first <= last < slotset.SLOTS:
        raise ValueError(f"invalid slot range {text[:40]}")
    return first, last


def unserved_writes(records: Iterable[SlotMigration], owned: int) -> int:
    """Returns the bitmap of the slots in which only the migrations write, as they copy or delete keys."""
    return slotset.without(slots_of(records, ENDED | {Phase.IMPORTING}), owned)


def slots_of(records: Iterable[SlotMigration], phases: frozenset[Phase] = frozenset(Phase)) -> int:
    """Returns the bitmap of the slots of the migrations that are in one of these phases."""
    slots = 0
    for record in records:
        if record.phase in phases:
            slots |= record.slots
    return slots
