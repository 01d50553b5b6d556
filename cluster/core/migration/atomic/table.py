"""What the source's and the target's side of atomic slot migration share: the records and their durability,
finding the other shard's primary, and obtaining a config epoch.

The server writes the records to the replication stream and the AOF, in order with the keys. A node that
inherits the keys therefore inherits the record that describes them. The other shard is sent a phase only
once that record is *durable*, which means that any successor of this primary will have it.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from starling.cluster.core.data.machine import IllegalTransition
from starling.cluster.core.data.migration_records import (
    TRANSITIONS,
    UNRECORDED,
    Phase,
    SlotMigration,
    slots_text,
)
from starling.cluster.core.effects import ClusterEvent, EventKind, MigrationEnded
from starling.cluster.core.failover.write_acks.epoch_grants import EpochGrants
from starling.cluster.core.peers import Peer
from starling.cluster.core.quorum import REPEAT_MS, QuorumRequest, VotedOut
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import MigrationReport, MigrationStatus
from starling.protocol.values import component

_LOGGED_RANGES_CHARS = 60
_REPORTS = {
    Phase.READY: MigrationReport.READY,
    Phase.COMMITTED: MigrationReport.COMMITTED,
    Phase.RELEASED: MigrationReport.RELEASED,
}


@dataclass(slots=True, eq=False)
class Task:
    """A migration's record, and what this primary knows about it only in memory."""

    record: SlotMigration
    confirmation: QuorumRequest[VotedOut]
    """On the target, asks the voters to store its claim of the slots."""
    version: int = 0
    """The value of `SlotMap.migrations_version` from which on the record is in its current state."""
    inherited_epoch: int = 0
    """Our currentEpoch when we inherited the record from an earlier primary or process, otherwise 0. Our
    predecessor cannot have been granted a greater epoch.
    """
    status_ms: int = 0
    """When the other shard is next sent our phase."""
    status_version: int = 0
    """The version of our claim in the last status."""
    is_private: bool = False
    """Whether the record is READY but the source has not been told, so that the target may still give up."""
    timeout_ms: int | None = None
    peer: Peer | None = None
    """The current primary of the other shard, or None if it has none."""
    peer_found_at: tuple[int, int] | None = None
    report: MigrationReport | None = None
    """The latest report of `peer`, which it sent at the config epoch `report_epoch`."""
    report_epoch: int = 0
    report_ms: int = 0
    epoch_floor: int | None = None
    """The config epoch that this node must exceed before it takes the slots, once it has decided to."""
    waits_since_ms: dict[str, int] = field(default_factory=dict)
    """For each condition that must last a while before it is acted on, since when it has held."""
    claimed_version: int = 0
    """The version of our latest claim of the slots. A confirmation of an earlier one does not count."""

    def note_report(self, report: MigrationReport, epoch: int, now_ms: int) -> None:
        self.report, self.report_epoch, self.report_ms = report, epoch, now_ms

    def forget_epoch_floor(self) -> None:
        self.epoch_floor = None

    def stop_waiting(self, name: str) -> None:
        self.waits_since_ms.pop(name, None)


@component
class MigrationTable:
    """Holds this primary's migrations, and makes all changes to their records."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _grants: EpochGrants

    def __post_init__(self) -> None:
        self._me = self._members.me
        self.tasks: dict[str, Task] = {}
        self.durable_version = 0
        self._wants_epoch = False

    # Records

    def open(self, migration_id: str, slots: int, phase: Phase, peer: Peer) -> None:
        shard_id = self._members.shard_id(peer)
        task = self.add(SlotMigration(migration_id, slots, phase, peer.node_id, shard_id, peer.config_epoch))
        self._log(task.record, "migration", "notice", "has started")

    def add(self, record: SlotMigration) -> Task:
        task = self.tasks[record.migration_id] = Task(
            record, QuorumRequest(self._env, self._outbox, self._voters)
        )
        self._store(task, record)
        return task

    def set_phase(self, task: Task, phase: Phase) -> None:
        if phase not in TRANSITIONS[task.record.phase]:
            raise IllegalTransition(f"migration from phase {task.record.phase} to {phase}")
        self._store(task, replace(task.record, phase=phase))
        task.is_private = phase is Phase.READY

    def _store(self, task: Task, record: SlotMigration) -> None:
        self._slot_map.store_migration(record, task.record)
        task.record, task.status_ms = record, self._env.now_ms
        if record.phase not in UNRECORDED:
            task.version = self._slot_map.migrations_version

    def remove(self, task: Task) -> None:
        del self.tasks[task.record.migration_id]
        self._slot_map.remove_migration(task.record.migration_id)

    def report_outcome(self, task: Task, error: str) -> None:
        """Reports that the migration has succeeded on this node or, if there is an `error`, has failed."""
        if error:
            self._log(task.record, "migration-failed", "warning", f"has failed: {error}")
        else:
            self._log(task.record, "migration-done", "notice", "is complete")
        self._outbox.emit(MigrationEnded(task.record.migration_id, error))

    def _log(self, record: SlotMigration, kind: EventKind, level: str, outcome: str) -> None:
        me, ranges = self._me.node_id, slots_text(record.slots)
        source_id, target_id = (me, record.peer_id) if record.is_export else (record.peer_id, me)
        slots = f"slots {ranges}"
        if len(ranges) > _LOGGED_RANGES_CHARS:
            slots = f"{record.slots.bit_count()} slots"
        text = f"Migration of {slots} from {source_id} to {target_id} {outcome}"
        self._outbox.emit(ClusterEvent(level, text, kind, target_id, source_id, slots=record.slots))

    def is_durable(self, task: Task) -> bool:
        return task.version <= self.durable_version

    # The other shard

    def find_peer(self, task: Task) -> Peer | None:
        """Returns the current primary of the other shard, or None. It follows that shard's failovers."""
        record = task.record
        if task.peer_found_at != (self._members.changes, self._members.view_hash):
            task.peer_found_at = self._members.changes, self._members.view_hash
            before, task.peer = task.peer, self._current_primary(record)
            if task.peer is not before:
                task.report = None
        peer = task.peer
        if peer is not None and peer.node_id != record.peer_id and record.phase in _REPORTS:
            # Our successors must not listen to the replaced primary once we have talked to the new one.
            self._store(task, replace(record, peer_id=peer.node_id, peer_epoch=peer.config_epoch))
        return peer

    def _current_primary(self, record: SlotMigration) -> Peer | None:

        def is_candidate(peer: Peer) -> bool:
            is_recent = peer.node_id == record.peer_id or peer.config_epoch >= record.peer_epoch
            return is_recent and not peer.is_replica and self._members.shard_id(peer) == record.peer_shard_id

        known = self._members.get(record.peer_id)
        if known is not None and is_candidate(known):
            return self._members.successor(known) or known
        return max(
            filter(is_candidate, self._members.others), key=lambda peer: peer.config_epoch, default=None
        )

    def interruption(self, task: Task) -> str:
        """Returns why the copying of keys cannot go on, or "" if it can."""
        peer = self.find_peer(task)
        if peer is None or peer.node_id != task.record.peer_id:
            return "the other node is no longer the primary of its shard"
        return "the other node has failed" if peer.fail_holds() else ""

    def is_peer_shard_gone(self, task: Task) -> bool:
        """Returns whether the other shard has left the cluster, as after CLUSTER FORGET.

        During a failover, the shard can seem to have no primary for a moment.
        """
        replicas = (self._members.peers[each] for each in self._members.replica_index.of(task.record.peer_id))
        has_none = self.find_peer(task) is None and all(replica.failing for replica in replicas)
        return self.has_lasted(task, "no primary", has_none)

    def has_lasted(self, task: Task, name: str, holds: bool) -> bool:
        """Returns whether a condition has held for an election timeout, with a majority of the primaries in
        reach. By then gossip would have corrected a mere gap in our view.
        """
        now_ms = self._env.now_ms
        if not holds or (self._members.primary_ids and not self._voters.can_reach_majority()):
            task.stop_waiting(name)
            return False
        return now_ms - task.waits_since_ms.setdefault(name, now_ms) >= self._env.settings.election_ms

    def send_status(self, task: Task) -> None:
        """Sends our phase to the other shard once durable, and again after REPEAT_MS or a change of claim."""
        record = task.record
        is_due = self._env.now_ms >= task.status_ms or task.status_version != self._me.claim_version
        if is_due and task.peer is not None and self.is_durable(task):
            task.is_private = False
            task.status_ms, task.status_version = self._env.now_ms + REPEAT_MS, self._me.claim_version
            self.send(
                task.peer, record.migration_id, record.slots, _REPORTS[record.phase], task.inherited_epoch
            )

    def send(self, to: Peer, migration_id: str, slots: int, report: MigrationReport, floor: int = 0) -> None:
        outbox = self._outbox
        claim = self._me.claim_fact()
        outbox.send(to, MigrationStatus(*outbox.header(), migration_id, slots, report, floor, claim))

    # Config epochs

    def has_epoch_above(self, floor: int) -> bool:
        """Returns whether our config epoch exceeds `floor`, and otherwise asks a majority for a new one.

        The majority is asked even without cluster-write-acks. A primary in a minority partition would
        otherwise take slots, and its successor would inherit them without their keys.
        """
        while self._me.config_epoch <= floor:
            self._wants_epoch = True
            if not self._grants.request():
                return False
        return True

    def may_take_slots(self, task: Task) -> bool:
        """Returns whether we have a config epoch above all that we knew of when we first wanted the slots."""
        if task.epoch_floor is None:
            task.epoch_floor = self._epochs.current
        return self.has_epoch_above(task.epoch_floor)

    def drop_unwanted_request(self) -> None:
        """Ends our request for a config epoch unless has_epoch_above() has needed it since the last call."""
        if not self._wants_epoch:
            self._grants.stop()
        self._wants_epoch = False
