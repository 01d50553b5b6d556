"""The target's side of an atomic slot migration.

A ready target claims the slots only with the permission of the source shard's current primary. If the source
shard wins them back, by an election or a new config epoch, that primary repeats the permission and the target
claims again. The target keeps its record until a majority of the primaries has stored its claim, after which
no node of the source shard can obtain a greater epoch for the slots.
"""

from __future__ import annotations

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.migration_records import Phase
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.migration.atomic.table import MigrationTable, Task
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import MigrationReport, OwnerCheck, OwnerConfirmed
from starling.protocol.gossip.slotset import without
from starling.protocol.values import component

_PERMISSIONS = (MigrationReport.COMMITTED, MigrationReport.RELEASED)
_RELEASES = (MigrationReport.RELEASED, MigrationReport.NO_RECORD)


@component
class Target:
    """Advances the migrations to this primary. As a voter, it also confirms other targets' claims."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _table: MigrationTable
    _slots: Slots
    _records: SyncRecords

    def __post_init__(self) -> None:
        self._me = self._members.me

    def complete(self, task: Task) -> None:
        if task.record.phase is Phase.IMPORTING:
            self._table.set_phase(task, Phase.READY)

    def abort(self, task: Task, reason: str) -> None:
        if task.record.phase is Phase.READY and not task.is_private:
            raise CommandRefused("ERR The slots are being handed over, so it is too late to cancel")
        if task.record.phase is not Phase.DISCARDING:
            self._discard(task, reason)

    def _discard(self, task: Task, reason: str) -> None:
        self._table.set_phase(task, Phase.DISCARDING)
        self._table.report_outcome(task, reason)

    def advance(self, task: Task) -> None:
        """Takes the next step that is possible. Called after every message, command and timer."""
        if task.record.phase is Phase.IMPORTING:
            if reason := self._table.interruption(task):
                self._discard(task, reason)
        elif task.is_private and self._table.has_lasted(
            task, "not durable", not self._table.is_durable(task)
        ):
            self._discard(task, "the target's replicas or disk did not store the keys in time")
        elif task.record.phase is Phase.READY:
            is_source_gone = self._table.is_peer_shard_gone(task)
            self._table.send_status(task)
            if missing := without(task.record.slots, self._me.owned):
                task.confirmation.forget_answers()
                task.stop_waiting("unconfirmed")
                self._await_outcome(task, missing, is_source_gone)
            else:
                self._confirm(task)

    def _await_outcome(self, task: Task, missing: int, is_source_gone: bool) -> None:
        table, source = self._table, task.peer
        # A report from before the source's latest config epoch says nothing about its latest claim.
        report = task.report if source is not None and source.config_epoch == task.report_epoch else None
        is_over = is_source_gone or report is MigrationReport.NO_RECORD
        is_fresh = self._env.now_ms - task.report_ms <= self._env.settings.node_timeout_ms
        inherited = self._owned_by_predecessor(missing)
        is_unowned = table.has_lasted(task, "no owner", is_over and bool(missing & self._slot_map.uncovered))
        if report in _PERMISSIONS and is_fresh:
            self._claim(task, missing)
        elif inherited or is_unowned:
            self._claim(task, inherited or missing & self._slot_map.uncovered)
        elif is_over and not missing & self._slot_map.uncovered and self._may_discard(task, missing):
            self._discard(task, "the source has kept the slots")
        else:
            task.forget_epoch_floor()

    def _owned_by_predecessor(self, slots: int) -> int:
        """Returns the slots that the primary which we replaced had claimed, too late for our election."""
        found = 0
        for owner in map(self._members.peers.__getitem__, self._slot_map.owners.among(slots)):
            if self._members.same_shard(owner, self._me) and owner.config_epoch < self._me.config_epoch:
                found |= owner.owned & slots
        return found

    def _may_discard(self, task: Task, missing: int) -> bool:
        """Returns whether the source's current primary or a third shard claims all the missing slots.

        Any other owner is a stale entry in our view, and the slots may yet need our copy.
        """
        shard_ids = (task.record.peer_shard_id, self._members.shard_id(self._me))
        return all(
            not without(owner.owned & missing, owner.claims)
            and (owner is task.peer or self._members.shard_id(owner) not in shard_ids)
            for owner in map(self._members.peers.__getitem__, self._slot_map.owners.among(missing))
        )

    def _claim(self, task: Task, slots: int) -> None:
        table = self._table
        if table.is_durable(task) and table.may_take_slots(task):
            owners = (self._members.peers[node_id] for node_id in self._slot_map.owners.among(slots))
            if table.has_epoch_above(max((owner.config_epoch for owner in owners), default=0)):
                task.forget_epoch_floor()
                self._outbox.save(durable=True)
                self._slots.claim(slots)
                task.claimed_version = self._me.claim_version
                # The status carries our claim straight to the source, where requests wait for it.
                table.send_status(task)

    def _confirm(self, task: Task) -> None:
        """Has a majority of the primaries store our claim, and then drops the record.

        A live source must first have stopped claiming the slots. It could otherwise win them back with a
        config epoch that it takes for another reason.
        """
        source = task.peer
        is_live = source is not None and not source.failed
        if source and is_live and (task.report not in _RELEASES or source.claims & task.record.slots):
            return
        voters = {self._me.node_id: self._records.voted_out(), **task.confirmation.answers}
        may_lose = self._may_lose(self._me, task.record.slots)
        if not may_lose and self._voters.is_majority(voters):
            self._table.remove(task)
            self._table.report_outcome(task, "")
            return
        is_overdue = self._table.has_lasted(task, "unconfirmed", holds=True)
        if (is_overdue or may_lose) and self._table.may_take_slots(task):
            # Voters refuse while they have allowed a rival a greater epoch than we had.
            task.forget_epoch_floor()
            task.stop_waiting("unconfirmed")
        if task.confirmation.is_due:
            self._ask_voters(task, self._voters.settled(voters))

    def _ask_voters(self, task: Task, skipped: frozenset[str]) -> None:
        record = task.record
        me = self._me
        check = OwnerCheck(*self._outbox.header(), record.migration_id, record.slots, me.claim_fact())
        task.confirmation.send(check, skip={me.node_id, *skipped})

    def voters_changed(self) -> None:
        for task in self._table.tasks.values():
            task.confirmation.restart()

    def receive_confirmation(self, voter: Peer, message: OwnerConfirmed) -> None:
        task = self._table.tasks.get(message.migration_id)
        if task is not None and message.claim_version >= task.claimed_version:
            task.confirmation.record(voter.node_id, message.voted_out)

    def receive_check(self, source: Peer, message: OwnerCheck) -> None:
        """Confirms that `source` owns the slots, unless we have allowed another node an epoch that would win
        them. We refuse any such epoch from now on, because it would be for slots that have a newer owner.
        """
        outbox, voters = self._outbox, self._voters
        if not voters.include_me or without(message.slots, source.owned & source.claims):
            return
        if self._may_lose(source, message.slots):
            return
        outbox.save(durable=True)
        voted_out = self._records.voted_out()
        outbox.answer(
            source,
            OwnerConfirmed(
                *outbox.header(), message.migration_id, source.claim_version, voted_out, voters.stated_version
            ),
        )

    def _may_lose(self, owner: Peer, slots: int) -> bool:
        rivals = (peer for peer in self._members.others if peer is not owner and peer.claims & slots)
        return (
            owner.config_epoch < self._epochs.inherited
            or self._records.has_voted_against(owner)
            or any(max(rival.granted_epoch, self._epochs.inherited) >= owner.config_epoch for rival in rivals)
        )
