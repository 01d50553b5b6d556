"""Who owns each slot, which slots are moving, and which ones this node serves."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from starling.cluster.core.data.migration_records import (
    HANDED_OVER,
    HELD,
    UNDECIDED,
    UNRECORDED,
    Phase,
    SlotMigration,
    slots_of,
)
from starling.cluster.core.data.slot_marks import MarkKind, Marks
from starling.cluster.core.effects import ClusterEvent, ServingChanged
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.member_list import Owners, SharedView
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.outbox import Outbox
from starling.cluster.core.state.replicated_slots import ReplicatedSlots
from starling.protocol.gossip import slotset
from starling.protocol.gossip.slotset import ALL_SLOTS
from starling.protocol.keyslot import SLOTS


class SlotMap:
    """Invariant: `owners`, `uncovered` and the `owned` of each peer agree.

    - `uncovered`: the slotset of unassigned slots.
    - `is_ok`: the cluster state (health.py).
    - `serving`: has a 1 for each slot that this primary serves without a routing check.
    - `reading`: has a 1 for each slot that this replica serves to READONLY clients without one.
    - `migrating`, `importing`: the open slots. Only `marks` changes them.
    - `own_migrations`: this primary's atomic slot migrations, by id.
    - `migrations_version`: counts the changes to those that must be replicated.
    - `departed`: the slots that this primary has moved away atomically, and that have not come back.
    - `replicated_marks`, `replicated_migrations`: read-only views of `replicated`.
    - `waits_for_replicas`: the node reports when its replicas have received slot marks (MarksReplicated).
    """

    def __init__(self, outbox: Outbox, members: Members, base: SharedView) -> None:
        self._outbox = outbox
        self._members, self._me = members, members.me
        self.owners: Final = Owners(members.peers, base)
        self.uncovered = 0 if base.peers else ALL_SLOTS
        self.is_ok = bool(base.peers)
        self.serving: Final = bytearray(SLOTS)
        self.reading: Final = bytearray(SLOTS)
        self._served = self._read = 0
        self.marks: Final = Marks()
        self.migrating: Final = self.marks.migrating
        self.importing: Final = self.marks.importing
        self.own_migrations: Final[dict[str, SlotMigration]] = {}
        self.migrations_version = self.departed = 0
        self.replicated: Final = ReplicatedSlots()
        self.replicated_marks: Final = self.replicated.marks
        self.replicated_migrations: Final = self.replicated.migrations
        self.waits_for_replicas = False

    def adopt_view(self, base: SharedView) -> None:
        self.owners.start_from(base)
        self.uncovered = 0

    def assign(self, changed: int, gains: Mapping[Peer, int]) -> None:
        """Gives each peer its part of the `changed` slots, and unassigns the rest. `gains` must include the
        previous owners.
        """
        self.owners.assign(changed, "")
        self.uncovered |= changed
        for peer, slots in gains.items():
            self.owners.assign(slots, peer.node_id)
            self.uncovered = slotset.without(self.uncovered, slots)
            self._members.set_owned(peer, slotset.without(peer.owned, changed) | slots)

    def set_ok(self, ok: bool) -> None:
        self.is_ok = ok
        text = f"Cluster state changed: {'ok' if ok else 'fail'}"
        self._outbox.emit(ClusterEvent("warning", text, "cluster-ok" if ok else "cluster-fail"))
        self._outbox.emit(ServingChanged())

    def serve(self, served: int, read: int) -> None:
        assert self.is_ok or not (served or read)
        _mark(self.serving, self._served, served)
        _mark(self.reading, self._read, read)
        self._served, self._read = served, read

    def is_restoring(self, slot: int) -> bool:
        """Whether this node imports the slot from itself, which is how a tool refills a lost shard's slot.

        No node redirects clients to such a slot, so it can take keys even while the cluster is down.
        """
        return self.importing.get(slot) == self._me.node_id

    def wait_for_replicas(self) -> None:
        self.waits_for_replicas = True

    def store_migration(self, record: SlotMigration, before: SlotMigration) -> None:
        if before.phase in HANDED_OVER or record.phase in HANDED_OVER:
            # A source without an AOF may restart from an old snapshot, which does not have the record.
            self._outbox.save(now=True, durable=record.phase is Phase.COMMITTED)
        self.own_migrations[record.migration_id] = record
        self.migrations_version += record.phase not in UNRECORDED

    def remove_migration(self, migration_id: str) -> None:
        record = self.own_migrations.pop(migration_id)
        self.migrations_version += record.phase not in UNRECORDED
        if record.phase in HANDED_OVER:
            self._outbox.save(durable=True)

    def replicate_migrations_again(self) -> None:
        self.migrations_version += 1

    def add_departed(self, slots: int) -> None:
        self.departed |= slots

    def forget_departed(self, slots: int = ALL_SLOTS) -> None:
        self.departed = slotset.without(self.departed, slots)

    # Queries

    def can_be_failed_over(self) -> bool:
        """Returns whether this primary owns or imports slots, or has the keys of an atomic migration."""
        if self._me.is_replica:
            return False
        return bool(self._me.owned or self.own_migrations or self.importing)

    def replicated_target(self, slot: int) -> str:
        """Returns the id of the node that this replica's primary is migrating the slot to, or ""."""
        mark = self.replicated_marks.get(slot)
        return mark.node_id if mark is not None and mark.kind is MarkKind.MIGRATING else ""

    def primary_imports(self) -> bool:
        """Returns whether our primary is importing a slot, or has the keys of an atomic migration."""
        if self.replicated_migrations:
            return True
        return any(mark.kind is not MarkKind.MIGRATING for mark in self.replicated_marks.values())

    @property
    def migrations(self) -> Mapping[str, SlotMigration]:
        """The atomic slot migrations of this node's shard, by id."""
        return self.replicated_migrations if self._me.is_replica else self.own_migrations

    @property
    def held_slots(self) -> int:
        """The bitmap of the slots that this primary is handing over. Requests for them must wait."""
        return slots_of(self.own_migrations.values(), HELD) & self._me.owned if self.own_migrations else 0

    @property
    def migration_slots(self) -> int:
        """The bitmap of the slots in this shard's atomic migrations."""
        return slots_of(self.migrations.values())

    @property
    def hidden_slots(self) -> int:
        """The bitmap of the slots whose keys this node has only because of an atomic migration. Clients must
        not see them, and they neither expire nor are evicted.
        """
        return slotset.without(self.migration_slots, (self._members.my_primary() or self._me).owned)

    @property
    def undecided_slots(self) -> int:
        """The bitmap of the slots that this primary is handing over or taking. Either shard may end up with
        them, so no command may flush or replace their keys.
        """
        return slots_of(self.own_migrations.values(), UNDECIDED)

    def accepts_asking(self, slot: int) -> bool:
        """Returns whether a single-key request with ASKING, such as RESTORE-ASKING, is served for an
        importing slot.

        This is a fast equivalent of route() for that case.
        """
        return self.is_ok and slot in self.importing and self.owners.id_of(slot) not in ("", self._me.node_id)


def _mark(slots: bytearray, before: int, now: int) -> None:
    """Updates `slots`, which has a 0 or 1 byte per slot, from the bitmap `before` to the bitmap `now`."""
    changed = now ^ before
    for first, last in slotset.to_ranges(changed & now):
        slots[first : last + 1] = b"\1" * (last - first + 1)
    for first, last in slotset.to_ranges(slotset.without(changed, now)):
        slots[first : last + 1] = bytes(last - first + 1)
