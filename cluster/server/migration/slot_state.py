"""Slot migration state that is replicated and saved along with the keys: marks, migration records, the keys
that are in doubt (in_doubt.py) and restore tokens (restore_tokens.py).

*Marks* record which slots are migrating or importing, and to or from which node. They travel in the
replication stream, so a replica that has seen a key move away also knows where it went.

*Migration records* describe the atomic slot migrations of the shard (core/migration/atomic). They say which
keys are an incomplete or outdated copy, so they must always match the data.

The same records carry the stage of `starling import` (server/import_stage.py), and the spread databases.
A replica thus knows those before any slot moves, even if it has missed the coordinator's polls.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import replace

from starling.cluster.core.core import Core
from starling.cluster.core.data import migration_records
from starling.cluster.core.data.migration_records import RECORDED, Phase
from starling.cluster.core.data.slot_marks import MarkKind, SlotMark
from starling.cluster.core.server_reports import MarksChanged, SpreadLearned
from starling.cluster.core.state.replicated_slots import ReplicatedSlots
from starling.cluster.replication.replication import Replication
from starling.cluster.server.aof_buffer import AofBuffer
from starling.cluster.server.import_stage import ImportStage
from starling.cluster.server.migration.in_doubt import InDoubtKeys
from starling.cluster.server.migration.restore_tokens import RestoreTokens, parse_token
from starling.protocol import slot_records
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import ClaimFact
from starling.protocol.resp.primitives import encode_command
from starling.protocol.slot_records import SlotRecord
from starling.protocol.spread import DatedSpread, Spread

_KINDS = {kind.value: kind for kind in MarkKind}


class ReplicatedSlotState:
    """Holds, replicates and persists a node's slot migration state.

    `write_offset` is the replication offset of the last change that replicas must acknowledge before clients
    get replies (`cluster-write-acks`).
    """

    def __init__(
        self,
        core: Core | None,
        replication: Replication,
        aof_buffer: AofBuffer,
        set_spread: Callable[[Spread], None],
    ) -> None:
        self._set_spread = set_spread
        self._core = core
        self._replication = replication
        self._aof_buffer = aof_buffer
        self._replicated = core.slot_map.replicated if core is not None else ReplicatedSlots()
        self.marks, self.migrations = self._replicated.marks, self._replicated.migrations
        self.in_doubt = InDoubtKeys(core, self._write)
        self.tokens = RestoreTokens(core, self._write_for_acks)
        self.import_stage = ImportStage(self._replicated, self._write_for_acks)
        self.write_offset = 0
        self.import_counts: Counter[int] = Counter()
        """How often each slot has become IMPORTING since the start."""
        self.on_migrations_changed: Callable[[], None] = lambda: None
        """Called when the stream or a file has changed the migration records, before the next command."""
        self.on_loaded: Callable[[], None] = lambda: None
        """Called when the state has been replaced, along with the data set."""
        self.holds_writes = False
        """True while an atomic slot migration is being handed over. Writes and scripts without keys must then
        pass the pre-execution checks, because they may touch the moving slots.
        """
        self.has_new_imports = False
        """Whether keys may have come from another shard since the last request to save such keys."""
        self.unsaved_request = 0
        """The number of the oldest such request that this node is still working on, or 0."""
        self.on_keys_arrived: Callable[[], None] = lambda: None
        self.on_save_requested: Callable[[int], object] = lambda _: None

    # On a primary

    def keys_arrived(self) -> None:
        """Notes that keys have come from another shard, so that they are saved soon."""
        self.has_new_imports = True
        self.on_keys_arrived()

    def request_save(self, number: int) -> None:
        """Asks the replicas to write the keys that have come from other shards to disk."""
        self.has_new_imports = False
        self._replication.feed(encode_command(slot_records.to_command(SlotRecord(save=number))))

    def publish_claim(self) -> None:
        """Tells the replicas this primary's config epoch and slots. No reply waits for that."""
        assert self._core is not None
        record = SlotRecord(claim=self._core.me.claim_fact())
        self._replication.feed_control(slot_records.to_command(record))

    def publish_marks(self, marks: dict[int, SlotMark]) -> bool:
        """Takes the slots that are now migrating or importing (`marks`), and sends any difference from the
        last call to the replicas and the AOF. Returns whether there was one.
        """
        if marks == self.marks:
            return False
        assert self._core is not None
        changed: dict[int, tuple[str, str] | None] = dict.fromkeys(self.marks.keys() - marks.keys())
        # A replica must learn a slot's new owner no later than it learns that the migration has ended.
        claim = self._core.me.claim_fact() if changed else None
        owners = self._claims_on(slotset.from_slots(changed))
        changed |= {slot: mark for slot, mark in marks.items() if self.marks.get(slot) != mark}
        self._write(self._with_spread(SlotRecord(marks=changed, claim=claim, owners=owners)))
        return True

    def publish_migrations(self) -> bool:
        """Propagates the records of atomic migrations if they have changed, and returns whether they had."""
        core = self._core
        assert core is not None
        records = {
            key: record for key, record in core.slot_map.own_migrations.items() if record.phase in RECORDED
        }
        if records == self.migrations:
            return False
        # A replica must know that slots have a new owner before it deletes their keys, and that they are ours
        # before their record goes. Otherwise it would take over the wrong slots in a failover.
        changed = (record for key, record in records.items() if self.migrations.get(key) != record)
        lost = migration_records.slots_of(changed, frozenset((Phase.RELEASED, Phase.TRIMMING)))
        text = migration_records.to_text(records.values())
        record = SlotRecord(claim=core.me.claim_fact(), migrations=text, owners=self._claims_on(lost))
        self._write(self._with_spread(record))
        return True

    def publish_spread(self) -> None:
        self._write(self._with_spread(SlotRecord()))

    def _with_spread(self, record: SlotRecord) -> SlotRecord:
        if self._core is None or not self._core.management.dated_spread.term:
            return record
        management = self._core.management
        return replace(record, spread=management.dated_spread, cluster_id=management.cluster_id)

    def learn_spread(self, dated: DatedSpread) -> None:
        """Takes a value that came with the data. It must apply before the next command does."""
        core = self._core
        assert core is not None
        if dated.version > core.management.dated_spread.version:
            core.execute(core.now_ms, SpreadLearned(dated))
            self._set_spread(core.management.spread)
            self.on_migrations_changed()

    def _claims_on(self, slots: int) -> tuple[ClaimFact, ...]:
        """Returns the claims of the other nodes that own some of these slots."""
        core = self._core
        assert core is not None
        owners = (core.peers[node_id] for node_id in sorted(core.owners.among(slots)))
        return tuple(owner.claim_fact() for owner in owners if owner.claims and owner is not core.me)

    def written(self) -> None:
        """Treats the latest change of slot migration state as a write: under `cluster-write-acks`, replies to
        clients then wait until the replicas have reached the current replication offset.
        """
        self.write_offset = self._replication.offset

    def _write_for_acks(self, record: SlotRecord) -> None:
        self._write(record)
        self.written()

    def _write(self, record: SlotRecord) -> None:
        self._change(record)
        self._replication.feed(encode_command(slot_records.to_command(record)))
        self._append_to_file(record)

    def _append_to_file(self, record: SlotRecord) -> None:
        # Omit the slot claim, which would be outdated when the AOF is loaded. nodes.conf has the current one.
        if self._aof_buffer.is_open:
            command = slot_records.to_command(replace(record, claim=None, owners=()))
            self._aof_buffer.feed(encode_command(command))

    # On a replica, and while loading

    def apply(self, data: bytes, *, is_loading: bool) -> None:
        """Applies a change from the primary or from the AOF. Raises ValueError if it is malformed."""
        core = self._core
        if core is None:
            return
        record = _decode(data)
        if not is_loading:
            # If the primary dies before its next request, this replica must make it after its promotion.
            self.has_new_imports = (self.has_new_imports and not record.save) or self._is_importing()
        if record.save:
            self.on_save_requested(record.save)
            return
        self._change(record)
        if not is_loading:
            self.has_new_imports |= self._is_importing()
            self._append_to_file(record)
            core.execute(core.now_ms, MarksChanged(record.claim, record.owners))
        if record.migrations is not None:
            self.on_migrations_changed()

    def _is_importing(self) -> bool:
        return any(mark.kind is not MarkKind.MIGRATING for mark in self.marks.values()) or any(
            not record.is_export for record in self.migrations.values()
        )

    def load(self, aux: dict[bytes, bytes]) -> None:
        """Replaces the state with that in an RDB file's auxiliary fields. Raises ValueError if malformed."""
        self._replicated.clear()
        self.in_doubt.by_slot.clear()
        self.tokens.newest.clear()
        try:
            if self._core is not None and slot_records.RDB_FIELD in aux:
                self._change(_decode(aux[slot_records.RDB_FIELD]))
        finally:
            self.on_loaded()
            self.on_migrations_changed()

    def rdb_fields(self) -> dict[bytes, bytes]:
        record = self._snapshot()
        return {} if record is None else {slot_records.RDB_FIELD: slot_records.encode(record)}

    def aof_command(self) -> bytes:
        """Returns the state as one command for an AOF base without an RDB preamble, or b"" if it is empty."""
        record = self._snapshot()
        return b"" if record is None else encode_command(slot_records.to_command(record))

    def _snapshot(self) -> SlotRecord | None:
        doubt = {slot: list(keys) for slot, keys in self.in_doubt.by_slot.items()}
        migrations = migration_records.to_text(self.migrations.values()) or None
        record = self._with_spread(SlotRecord())
        if self.marks or doubt or migrations or self.import_stage.name:
            record = replace(
                record,
                marks=dict(self.marks),
                doubt=doubt,
                restore_tokens=self.tokens.newest,
                migrations=migrations,
                import_stage=self.import_stage.name or None,
            )
        return None if record == SlotRecord() else record

    def _change(self, record: SlotRecord) -> None:
        # A file may come from another cluster.
        if record.spread and self._core and record.cluster_id == self._core.management.cluster_id:
            self.learn_spread(record.spread)
        if record.migrations is not None:
            migrations = migration_records.from_text(record.migrations)
            self._replicated.set_migrations(migrations)
        self.import_stage.apply(record)
        for slot, mark in record.marks.items():
            if mark is None:
                self._replicated.close(slot)
                self.tokens.newest.pop(slot, None)
            elif mark[0] in _KINDS:
                if _KINDS[mark[0]] is MarkKind.IMPORTING:
                    self.import_counts[slot] += 1
                self._replicated.open(slot, SlotMark(_KINDS[mark[0]], mark[1]))
        self.in_doubt.apply(record)
        self.tokens.newest.update(record.restore_tokens)


def _decode(data: bytes) -> SlotRecord:
    record = slot_records.decode(data)
    for token in record.restore_tokens.values():
        parse_token(token)
    return record
