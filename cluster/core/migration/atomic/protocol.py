"""Connects the two sides of atomic slot migration to the cluster state machine: commands, bus messages,
timers, restarts and role changes.
"""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.migration_commands import (
    AbortMigration,
    HoldSlots,
    ImportComplete,
    MigrationCommand,
    MigrationsDurable,
    SlotsTrimmed,
    StartExport,
    StartImport,
)
from starling.cluster.core.data.migration_records import (
    ENDED,
    MIGRATIONS_MAX,
    UNDECIDED,
    Phase,
    SlotMigration,
    is_id,
    slots_of,
)
from starling.cluster.core.effects import MigrationsChanged, ServingChanged
from starling.cluster.core.failover.elections.manual_status import ManualFailoverStatus
from starling.cluster.core.failover.write_acks.epoch_grants import EpochGrants
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.migration.atomic import admission
from starling.cluster.core.migration.atomic.outdated import OutdatedKeys
from starling.cluster.core.migration.atomic.source import Source
from starling.cluster.core.migration.atomic.table import MigrationTable, Task
from starling.cluster.core.migration.atomic.target import Target
from starling.cluster.core.peers import Peer, make_node_id
from starling.cluster.core.quorum import REPEAT_MS
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import MigrationReport, MigrationStatus
from starling.protocol.values import component

_QUESTIONS = (MigrationReport.READY, MigrationReport.COMMITTED, MigrationReport.RELEASED)


class _Reply(NamedTuple):
    """A NO_RECORD report that is owed to `node_id`. It is sent once the records of `version` are durable, and
    our config epoch exceeds `epoch_floor` if we own any of the slots.
    """

    node_id: str
    slots: int
    version: int
    epoch_floor: int


@component
class AtomicMigrations:
    """Runs the atomic slot migrations of this node. `grants` must not be shared with another component."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _local_copy: parts.LocalCopy
    _slots: Slots
    _records: SyncRecords
    grants: EpochGrants
    _manual: ManualFailoverStatus

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._table = MigrationTable(
            self._env, self._outbox, self._members, self._voters, self._slot_map, self._epochs, self.grants
        )
        self._source = Source(
            self._env, self._members, self._slot_map, self._table, self._slots, self._manual,
        )  # fmt: skip
        self.target = Target(
            self._env, self._outbox, self._members, self._voters, self._slot_map, self._epochs, self._table,
            self._slots, self._records,
        )  # fmt: skip
        self.outdated = OutdatedKeys(self._env, self._members, self._slot_map)
        self._replies: dict[str, _Reply] = {}
        self._was_replica = self._me.is_replica
        self._is_idle = True
        self._announced: tuple[object, ...] = ()
        self._due_ms: int | None = None

    # Commands

    def execute(self, command: MigrationCommand) -> None:
        """Runs a command of the server's side of a migration. Raises CommandRefused."""
        if isinstance(command, StartExport | StartImport):
            self._start(command)
        elif isinstance(command, MigrationsDurable):
            self._table.durable_version = max(self._table.durable_version, command.version)
        elif (task := self._table.tasks.get(command.migration_id)) is not None:
            match command:
                case HoldSlots():
                    self._source.hold(task, command.timeout_ms)
                case ImportComplete():
                    self.target.complete(task)
                case AbortMigration():
                    self._side(task).abort(task, command.reason or "aborted")
                case SlotsTrimmed() if task.record.phase in ENDED:
                    self._table.remove(task)

    def _side(self, task: Task) -> Source | Target:
        return self._source if task.record.is_export else self.target

    def _start(self, command: StartExport | StartImport) -> None:
        if not is_id(command.migration_id) or command.migration_id in self._table.tasks:
            raise CommandRefused("ERR The migration id is invalid or in use")
        if isinstance(command, StartExport):
            peer_id, phase = command.target_id, Phase.COPYING
            move = command.slots, self._me.node_id, peer_id
        else:
            peer_id, phase = command.source_id, Phase.IMPORTING
            move = command.slots, peer_id, self._me.node_id
        admission.check_migration(self._members, self._voters, self._slot_map, self._local_copy, *move)
        if self._manual.is_pending:
            raise CommandRefused("TRYAGAIN A manual failover is in progress")
        self._table.open(command.migration_id, command.slots, phase, self._members.peers[peer_id])

    # Restarts and role changes

    def restore(self, saved: dict[str, SlotMigration]) -> None:
        """Takes over the records in nodes.conf."""
        if not self._me.is_replica:
            for record in saved.values():
                self._inherit(record)

    def inherit_replicated(self) -> None:
        """Takes over the records that came with our data, after a promotion or after loading it from disk."""
        if self._me.is_replica:
            return
        # Even the lack of a record is reported only once our replicas agree with us.
        self._slot_map.replicate_migrations_again()
        for record in self._slot_map.replicated_migrations.values():
            if record.migration_id not in self._table.tasks or record.phase in ENDED:
                self._inherit(record)

    def _inherit(self, record: SlotMigration) -> None:
        is_interrupted = record.phase is Phase.IMPORTING
        task = self._table.add(replace(record, phase=Phase.DISCARDING) if is_interrupted else record)
        task.inherited_epoch = self._epochs.current
        if is_interrupted:
            self._table.report_outcome(task, "the target has restarted or failed over")

    def trim_outdated(self, filled: tuple[int, ...]) -> None:
        """Trims those of the slots with keys that were moved away after our data was written."""
        slot_map = self._slot_map
        me = self._me
        if me.is_replica:
            return
        recorded = slots_of((*slot_map.own_migrations.values(), *slot_map.replicated_migrations.values()))
        if slots := self.outdated.among(slotset.without(slotset.from_slots(filled), recorded)):
            self._outbox.trace(
                "notice", f"Deleting outdated keys in {slots.bit_count()} slots of other shards"
            )
            # The record needs no other shard, so it names this one.
            migration_id, shard_id = make_node_id(self._env.rng), self._members.shard_id(me)
            self._table.add(SlotMigration(migration_id, slots, Phase.TRIMMING, me.node_id, shard_id, 0))

    def clear(self, reason: str) -> None:
        """Drops all migrations, because this node no longer is the primary that they were about."""
        for task in list(self._table.tasks.values()):
            self._table.remove(task)
            if task.record.phase not in ENDED:
                self._table.report_outcome(task, reason)
        self._replies.clear()

    def reset(self, *, was_replica: bool) -> None:
        """Drops all migrations after CLUSTER RESET. A replica has also discarded its keys."""
        self.clear("the node was reset")
        self._was_replica = False
        self._slot_map.forget_departed()
        if was_replica:
            self._slot_map.replicated.set_migrations({})

    # Messages and timers

    def receive_status(self, peer: Peer, message: MigrationStatus) -> None:
        """Notes the other shard's phase. The caller has merged the claim in the message."""
        if not self._local_copy.acts_as_primary:
            return
        task = self._table.tasks.get(message.migration_id)
        if task is None or task.record.phase in ENDED:
            if message.report in _QUESTIONS:
                is_target = message.report == MigrationReport.READY
                floor = min(message.epoch_floor, self._epochs.current) if is_target else 0
                self._owe_reply(message.migration_id, peer.node_id, message.slots, floor)
        elif self._table.find_peer(task) is peer and message.slots == task.record.slots:
            self._note_report(task, peer, message)

    def _note_report(self, task: Task, peer: Peer, message: MigrationStatus) -> None:
        if message.claim.config_epoch < peer.config_epoch:
            return
        if message.report == MigrationReport.NO_RECORD:
            if peer.claims & message.slots & self._me.owned:
                return  # The two claims conflict. The node that loses reports again after it has noticed.
        elif message.report not in _QUESTIONS or task.report is MigrationReport.NO_RECORD:
            return  # A record never comes back, so this is an earlier message.
        task.note_report(MigrationReport(message.report), peer.config_epoch, self._env.now_ms)

    def _owe_reply(self, migration_id: str, node_id: str, slots: int, epoch_floor: int) -> None:
        known = self._replies.get(migration_id)
        if known is not None or len(self._replies) < MIGRATIONS_MAX:
            version = self._slot_map.migrations_version if known is None else known.version
            self._replies[migration_id] = _Reply(node_id, slots, version, epoch_floor)

    def _send_replies(self) -> None:
        table = self._table
        for migration_id, reply in list(self._replies.items()):
            # The target's replaced primary may have claimed the slots. Its successor is about to delete the
            # keys, so that claim must not win if it arrives after all.
            is_contested = reply.epoch_floor > 0 and bool(reply.slots & self._me.owned)
            if reply.version > table.durable_version or (
                is_contested and not table.has_epoch_above(reply.epoch_floor)
            ):
                continue
            del self._replies[migration_id]
            if (peer := self._members.get(reply.node_id)) is not None:
                table.send(peer, migration_id, reply.slots, MigrationReport.NO_RECORD)

    def deadline_ms(self) -> int | None:
        due_ms, grant_ms = self._due_ms, self.grants.deadline_ms()
        return grant_ms if due_ms is None or (grant_ms is not None and grant_ms < due_ms) else due_ms

    def update(self) -> None:
        """Advances all migrations after every event, and notifies the server of changes."""
        if self._was_replica and not self._me.is_replica:
            self.inherit_replicated()
        self._was_replica = self._me.is_replica
        self.outdated.update()
        is_idle = not (self._slot_map.own_migrations or self._slot_map.replicated_migrations or self._replies)
        if is_idle and self._is_idle:
            return
        self._is_idle = is_idle
        if self._local_copy.acts_as_primary:
            self._advance()
        if self._me.is_replica:
            self._was_replica = True
            self.clear("this node has become a replica; the shard's new primary decides the outcome")
        self._table.drop_unwanted_request()
        self._schedule()
        self._notify()

    def _advance(self) -> None:
        tasks = self._table.tasks
        for migration_id, task in list(tasks.items()):
            if self._me.is_replica:
                return
            self._side(task).advance(task)
            if migration_id not in tasks and not task.record.is_export:
                self._owe_reply(migration_id, task.record.peer_id, task.record.slots, 0)
        self._send_replies()

    def _schedule(self) -> None:
        undecided = [task for task in self._table.tasks.values() if task.record.phase in UNDECIDED]
        due = [
            ms
            for task in undecided
            for ms in (task.status_ms, task.confirmation.due_ms, task.timeout_ms or 0)
        ]
        future = [ms for ms in due if ms > self._env.now_ms]
        self._due_ms = min([*future, self._env.now_ms + REPEAT_MS]) if undecided else None

    def _notify(self) -> None:
        records = tuple(self._slot_map.migrations.values())
        owned = (self._members.my_primary() or self._me).owned if records else 0
        now = (
            self._slot_map.migrations_version,
            records,
            owned,
            self._me.is_replica,
            self._local_copy.is_comparing_data,
        )
        if now != self._announced:
            self._announced = now
            self._outbox.emit(MigrationsChanged())
            self._outbox.emit(ServingChanged())
