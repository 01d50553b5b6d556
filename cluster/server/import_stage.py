"""The stage of an unfinished `starling import` (commands/cluster/importing.py)."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.state.replicated_slots import ReplicatedSlots
from starling.protocol.slot_records import SlotRecord


class ImportStage:
    """While `name` is not empty, clients cannot write, no key expires or is evicted, and no slot moves.

    The stage must always match the keys, so `write` replicates and saves it in a slot record.
    """

    def __init__(self, replicated: ReplicatedSlots, write: Callable[[SlotRecord], None]) -> None:
        self._write = write
        self.replicated = replicated
        self.importer = (0, "")
        """The ID of the client that started the import on this node, and the replication ID at that time."""

    @property
    def name(self) -> str:
        return self.replicated.import_stage

    def is_importer(self, session_id: int) -> bool:
        """Returns whether a client has started the unfinished import."""
        return bool(self.name) and self.importer[0] == session_id

    def publish(self, name: str) -> None:
        """The caller must then call Server.refresh(), which stops or resumes expiry."""
        self._write(SlotRecord(import_stage=name))

    def apply(self, record: SlotRecord) -> None:
        if record.import_stage is not None:
            self.replicated.set_import_stage(record.import_stage)
