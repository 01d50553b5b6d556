"""The keys whose MIGRATE has an unknown outcome.

A key is *in doubt* when the target of a migration may have a stale copy of it: a MIGRATE ended without a
clear answer, or the source failed over or restarted while one may have been running. Until a later MIGRATE
has replaced or deleted that copy, the source serves the key itself, even if a client deletes it, and keeps
listing it in CLUSTER GETKEYSINSLOT. So the migration cannot be completed while a stale copy exists.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable

from starling.cluster.core.core import Core
from starling.protocol.slot_records import DatabaseKey, SlotRecord

KEYS_PER_RECORD = 1000


class InDoubtKeys:
    """`write` must replicate and persist a record, and pass it to apply()."""

    def __init__(self, core: Core | None, write: Callable[[SlotRecord], None]) -> None:
        self._core = core
        self._write = write
        self.by_slot: dict[int, dict[DatabaseKey, None]] = {}
        self.failed_here: set[DatabaseKey] = set()
        """The keys that this node, since it became primary, has tried to MIGRATE without a clear answer. The
        importing node may hold a stale copy of such a key, but our value is known to be the newer one. Keys
        that might already have had a copy there are left out.
        """

    def add(self, slot: int, keys: Iterable[DatabaseKey]) -> None:
        """Records that an interrupted MIGRATE may have left stale copies of these keys on the target."""
        known = self.by_slot.get(slot, {})
        new = [key for key in keys if key not in known]
        for start in range(0, len(new), KEYS_PER_RECORD):
            self._write(SlotRecord(doubt={slot: new[start : start + KEYS_PER_RECORD]}))

    def resolve(self, slot: int, keys: Iterable[DatabaseKey]) -> None:
        """Records that the target no longer has stale copies of these keys."""
        known = self.by_slot.get(slot, {})
        old = [key for key in keys if key in known]
        for start in range(0, len(old), KEYS_PER_RECORD):
            self._write(SlotRecord(resolved={slot: old[start : start + KEYS_PER_RECORD]}))

    def may_replace(self, key: DatabaseKey) -> bool:
        """Returns whether our value of a key may overwrite the copy that an interrupted MIGRATE may have left
        on the importing node.

        Our value must be known to be the newer one. That holds if this node ran the MIGRATE itself, or if
        `cluster-write-acks` (synchronous replication) is on. Otherwise this node may be a promoted replica
        that never learned that the key had moved. Clients may then have changed the key on the importing
        node.
        """
        return key in self.failed_here or (self._core is not None and self._core.settings.write_acks != 0)

    def of_open_slot(self, slot: int) -> Collection[DatabaseKey]:
        """Returns the slot's keys that an interrupted MIGRATE may have copied to another node. The result is
        empty unless this primary is migrating or importing the slot.
        """
        core = self._core
        is_open = core is not None and (slot in core.migrating or slot in core.importing)
        return self.by_slot.get(slot, ()) if is_open else ()

    def apply(self, record: SlotRecord) -> None:
        for slot, keys in record.doubt.items():
            self.by_slot.setdefault(slot, {}).update(dict.fromkeys(keys))
        for slot, keys in record.resolved.items():
            known = self.by_slot.get(slot, {})
            for key in keys:
                known.pop(key, None)
                self.failed_here.discard(key)
            if not known:
                self.by_slot.pop(slot, None)
