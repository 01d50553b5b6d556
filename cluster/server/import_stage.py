"""The stage of an unfinished `starling import` (commands/cluster/importing.py)."""

from __future__ import annotations

from collections.abc import Callable

from starling.protocol.slot_records import SlotRecord


class ImportStage:
    """While `name` is not empty, clients cannot write and no key expires.

    The stage must always match the keys, so `write` replicates and saves it in a slot record.
    """

    def __init__(self, write: Callable[[SlotRecord], None]) -> None:
        self._write = write
        self.name = ""
        self.importer = (0, "")
        """The ID of the client that started the import on this node, and the replication ID at that time."""

    def is_importer(self, session_id: int) -> bool:
        """Returns whether a client has started the unfinished import."""
        return bool(self.name) and self.importer[0] == session_id

    def publish(self, name: str) -> None:
        """The caller must then call Server.refresh()."""
        self._write(SlotRecord(import_stage=name))

    def apply(self, record: SlotRecord) -> None:
        if record.import_stage is not None:
            self.name = record.import_stage

    def clear(self) -> None:
        self.name = ""
