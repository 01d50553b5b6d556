"""The open slots and atomic migrations as of this node's replication offset, whatever its role."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from starling.cluster.core.data.migration_records import SlotMigration
from starling.cluster.core.data.slot_marks import SlotMark


class ReplicatedSlots:
    """This state is replicated and saved with the data, so the server reports each change that it finds in
    the replication stream or in a file.
    """

    def __init__(self) -> None:
        self._marks: dict[int, SlotMark] = {}
        self._migrations: dict[str, SlotMigration] = {}
        self.marks: Final[Mapping[int, SlotMark]] = self._marks
        self.migrations: Final[Mapping[str, SlotMigration]] = self._migrations
        self.import_stage = ""
        """The stage of an unfinished `starling import`, during which the shard's slots must not change."""

    def set_import_stage(self, name: str) -> None:
        self.import_stage = name

    def open(self, slot: int, mark: SlotMark) -> None:
        self._marks[slot] = mark

    def close(self, slot: int) -> None:
        self._marks.pop(slot, None)

    def set_migrations(self, records: Mapping[str, SlotMigration]) -> None:
        self._migrations.clear()
        self._migrations.update(records)

    def clear(self) -> None:
        self.import_stage = ""
        self._marks.clear()
        self._migrations.clear()
