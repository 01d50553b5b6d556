"""Passes each bus message and command to the component of the cluster state machine that handles it."""

from __future__ import annotations

from starling.cluster.core import unsharded
from starling.cluster.core.admin_commands import (
    AddSlots,
    AdminCommand,
    BumpEpoch,
    CommandRefused,
    DelSlots,
    FailoverCommand,
    FlushSlots,
    Forget,
    HandOver,
    Meet,
    PlannedFailover,
    ProposeInSync,
    Publish,
    Replicate,
    Reset,
    SaveConfig,
    SetConfigEpoch,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    SetSlotStable,
)
from starling.cluster.core.components import Components
from starling.cluster.core.data.autopilot_io import AutopilotCommand
from starling.cluster.core.data.migration_commands import MigrationCommand
from starling.cluster.core.data.saved_data import SavedData
from starling.cluster.core.data.shared_io import SharedCommand
from starling.cluster.core.failover import missed_writes
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import (
    ConfigSaved,
    ConfigSaveFailed,
    ConnectionRefused,
    DataLoaded,
    DataSaved,
    DataSetAside,
    HostnameResolved,
    KeysLoaded,
    MarksChanged,
    MarksLoaded,
    MarksReplicated,
    ReplicaReported,
    ReplicationStatus,
    SeedResolved,
    WritesSaved,
)
from starling.cluster.core.state import shards
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_messages import AutopilotMessage
from starling.protocol.gossip.voter_messages import VoterPromise, VoterProposal, VoterState
from starling.protocol.position import Content


class Dispatch(Components):
    """The routing tables of Core."""

    # Bus messages

    def _receive_from(self, peer: Peer, message: bus.Message) -> None:
        match message:
            case bus.Probe():
                self._receive_probe(peer, message)
            case bus.Ack():
                self._prober.receive_ack(peer, message)
            case bus.ProbeRequest():
                self._prober.receive_request(peer, message)
            case bus.IndirectAck():
                self._prober.receive_indirect_ack(peer, message)
            case bus.Rumors(rumors=()):
                self._capabilities.receive_query(peer, message)
            case bus.RumorAcks(acks=()):
                self._capabilities.receive_answer(peer, message)
            case bus.Rumors():
                self._gossip.receive_rumors(peer, message)
            case bus.RumorAcks():
                self._gossip.receive_acks(peer, message)
            case bus.FailureReports():
                self._suspicion.receive_reports(peer, message)
            case bus.Update():
                self._merge(message.claim, peer)
            case bus.ViewRequest():
                self._anti_entropy.receive_request(peer, message)
            case bus.View():
                self._anti_entropy.receive_view(peer, message)
            case bus.TakeOverRequest():
                self._manual.receive_take_over_request(peer, message)
            case bus.PauseRequest():
                self._manual.receive_pause_request(peer)
            case bus.PausedOffset():
                self._manual.receive_offset(peer, message)
            case bus.Published():
                self._publishing.receive(peer, message)
            case bus.PublishAck():
                self._publishing.receive_ack(peer, message)
            case bus.ShardPublished():
                self._publishing.receive_sharded(message)
            case AutopilotMessage():
                self.autopilot.receive(message)
            case _:
                self._receive_failover(peer, message)

    def _receive_failover(self, peer: Peer, message: bus.Message) -> None:
        match message:
            case bus.Vote() | bus.InSyncAck() | bus.EpochGrant() | bus.OwnerConfirmed() if (
                not self._agreement.counts(peer, message.voters_version)
            ):
                pass
            case VoterProposal():
                self._agreement.receive_proposal(peer, message)
            case VoterPromise():
                self._agreement.receive_promise(peer, message)
            case VoterState():
                self._agreement.receive_state(peer, self.autopilot.screened(message))
            case bus.VoterListUpdate():
                self._voter_changes.receive(peer, message)
            case bus.VoterListAck():
                self._voter_changes.receive_ack(peer, message)
            case bus.DiskCheckRequest() | bus.DiskChecked():
                self._step_down.disk_check.receive(peer, message)
            case bus.CrashCheck():
                self._crashes.receive_request(peer, message)
            case bus.CrashConfirmed():
                self._crashes.receive_confirmation(peer, message)
            case bus.LastWrite():
                missed_writes.receive(self, peer, message)
            case bus.VoteRequest():
                self._voter_changes.adopt(message.voters)
                self._voter.receive_request(peer, message)
            case bus.Vote():
                self._candidate.receive_vote(peer, self.autopilot.screened(message))
                self._reelection.receive_vote(peer, message)
            case bus.InSync():
                self._candidate.receive_record(peer, message)
            case bus.InSyncAck():
                self._in_sync.receive_ack(peer, message)
            case bus.RestartedWithoutData():
                self._restart.receive_take_over_request(peer)
            case bus.RestartedWithoutDataAck():
                self._restart.receive_answer(peer, message)
            case bus.VoteRefused():
                self._candidate.receive_refusal(peer, message)
                self._reelection.receive_refusal(message)
            case bus.ElectionEnded():
                self._records.withdraw(peer, message)
            case _:
                self._receive_migration(peer, message)

    def _receive_migration(self, peer: Peer, message: bus.Message) -> None:
        match message:
            case bus.SlotsHandedOver():
                self._slots.receive_handed_over(peer, message)
            case bus.StillMigrating():
                self._slot_failover.receive_still_migrating(peer, message)
            case bus.EpochRequest():
                self._merge(message.claim, peer)
                self._grants.receive_request(peer, message)
            case bus.EpochGrant():
                self._grants.receive_grant(peer, message)
                self._atomic.grants.receive_grant(peer, message)
            case bus.MigrationStatus():
                self._merge(message.claim, peer)
                self._atomic.receive_status(peer, message)
            case bus.OwnerCheck():
                self._merge(message.claim, peer)
                self._atomic.target.receive_check(peer, message)
            case bus.OwnerConfirmed():
                self._atomic.target.receive_confirmation(peer, message)

    def _receive_probe(self, peer: Peer, message: bus.Probe) -> None:
        successor = shards.slotless_successor(self, peer)
        stale = peer.stale() or successor is not None or self._voter.voted_to_replace(peer)
        if peer.stale():
            self._send_current_owners(peer)
        if successor is not None:
            self.send(peer, bus.Update(self.me.node_id, self.current_epoch, successor.claim_fact()))
        promise_ms = 0 if stale else self.promises.promise(peer, message)
        if message.accused:
            self._suspicion.answer_accuser(peer, message.accused)
        voted_out = self._records.voted_out_primary_of(peer) if peer.is_replica else self._records.voted_out()
        self._prober.receive_probe(peer, message, stale=stale, voted_out=voted_out, promise_ms=promise_ms)
        self._capabilities.probed_by(peer, message)
        self._compare(peer, message.view)

    def _send_current_owners(self, peer: Peer) -> None:
        """Corrects a member that still claims slots it has lost, by sending it the slots and config epochs of
        their current owners.
        """
        lost = slotset.without(peer.claims, peer.owned)
        for node_id in sorted(self.owners.among(lost)):
            owner = self.peers[node_id]
            if owner is not peer:
                self.send(peer, bus.Update(self.me.node_id, self.current_epoch, owner.claim_fact()))

    # Commands

    def _execute(self, command: AdminCommand) -> str:
        if self.settings.unsharded:
            unsharded.check_command(self, command)
        match command:
            case ReplicationStatus():
                self._update_replication_status(command)
            case Meet():
                self._membership.meet(command)
            case Forget():
                self._membership.forget(command.node_id)
            case Reset():
                self._reset(command)
            case Replicate():
                self._replicate(command)
            case DataLoaded():
                self._data_loaded(command)
            case DataSaved():
                self._data_saved(command.saved)
            case WritesSaved():
                missed_writes.notify_replicas(self, command)
            case ReplicaReported():
                self._restart.replica_reported(command)
            case FailoverCommand(mode="TAKEOVER"):
                self._take_over()
            case FailoverCommand():
                self._manual.start(command.mode)
            case HandOver():
                self._manual.hand_over(command)
            case PlannedFailover():
                self._manual.plan()
            case BumpEpoch():
                self._agreement.note_override()
                return self._config_epoch.bump()
            case SetConfigEpoch():
                self._config_epoch.assign(command.epoch)
                self.save(durable=True)
            case SaveConfig():
                self.save(durable=True)
            case ConfigSaved():
                self._config_saved()
            case ConfigSaveFailed():
                self._step_down.config_save_failed()
            case ProposeInSync():
                self._in_sync.propose(command.members, command.replication_id)
            case ConnectionRefused():
                self._crashes.refused(command.host, command.port)
            case HostnameResolved():
                self._addresses.hostname_resolved(command.node_id, command.hosts)
            case SeedResolved() | DataSetAside():
                self.discovery.execute(command)
            case Publish():
                self._publishing.publish(command)
            case _ if isinstance(command, AutopilotCommand):
                self.autopilot.execute(command)
            case _ if isinstance(command, SharedCommand):
                self.shared.execute(command)
            case _:
                self._execute_slot_command(command)
        return "OK"

    def _data_loaded(self, report: DataLoaded) -> None:
        self._atomic.inherit_replicated()
        self._data_saved(report.verified)
        self._restored.data_loaded(report.verified)
        self._restart.data_loaded(report.data)
        self._roles.set_loading(report.data.content is not Content.KEYS and not self.has_proven_data)

    def _config_saved(self) -> None:
        self.is_durable = True
        self._in_sync.config_saved()

    def _data_saved(self, saved: SavedData | None) -> None:
        if saved != self.saved_data:
            self.saved_data = saved
            self.save(durable=True)

    def _take_over(self) -> None:
        """Runs CLUSTER FAILOVER TAKEOVER, which also revives an unsharded cluster without a majority."""
        me = self.me
        revives = self.settings.unsharded and bool(self.voters.ids) and not self.voters.can_reach_majority()
        if revives and me.owned:
            self._config_epoch.take_next()
            self._announcer.claim()
        if self.is_comparing_data and not me.is_replica:
            self._restart.keep_loaded_data()
        elif not (revives and me.owned):
            self._manual.start("TAKEOVER")
            self._agreement.note_override()
        if revives:
            self._voter_changes.drop_unreachable()
        self.shared.catch_up.took_over()

    def _execute_slot_command(self, command: AdminCommand) -> None:
        match command:
            case AddSlots():
                self._slots.add(command.slots)
                self.save(durable=True)  # No other node would give these slots back after a power cut.
                self._agreement.note_override()
            case DelSlots():
                self._slots.delete(command.slots)
            case FlushSlots():
                self._slots.flush()
            case SetSlotMigrating():
                self._setslot.migrating(command)
            case SetSlotImporting():
                self._setslot.importing(command)
            case SetSlotStable():
                self._setslot.stable(command)
            case SetSlotNode():
                self._setslot.node(command)
            case KeysLoaded() if not (self.retired_id or self.autopilot_saved.is_released):
                self._atomic.trim_outdated(command.slots)
                self._setslot.keys_loaded(command)
            case MarksLoaded():
                self._slot_failover.marks_loaded()
                self._atomic.inherit_replicated()
            case MarksReplicated():
                self._slot_claims.replicated(command.slots)
            case MarksChanged() if (primary := self.primary()) is not None:
                self._atomic.outdated.marks_changed()
                self._merge_replicated_claims(command, primary)
            case _ if isinstance(command, MigrationCommand):
                self._atomic.execute(command)

    def _merge_replicated_claims(self, command: MarksChanged, primary: Peer) -> None:
        # The new owners come first, so that the slots never seem to be without one.
        for claim in filter(None, (*command.owners, command.claim)):
            self._merge(claim, primary)
        if command.owners:
            # The deletion of the keys follows, and after a power loss we must not take their slots over.
            self.save(durable=True)
        elif command.claim is not None and self.saved_data is not None:
            # The AOF omits the claim, and after a restart we must take over the slots that have arrived.
            self.save(durable=True)

    def _replicate(self, command: Replicate) -> None:
        primary = self.peers.get(command.node_id)
        if primary is None or primary.handshake:
            raise CommandRefused(f"ERR Unknown node {command.node_id}")
        if primary is self.me:
            raise CommandRefused("ERR Can't replicate myself")
        if primary.is_replica:
            raise CommandRefused("ERR I can only replicate a master, not a replica.")
        if not self.me.is_replica and (self.me.owned or command.keys):
            raise CommandRefused("ERR To set a master the node must be empty and without assigned slots.")
        self._roles.replicate(primary)

    def _update_replication_status(self, command: ReplicationStatus) -> None:
        self.offset = self.me.replication_offset = command.offset
        silent_ms = self.now_ms - command.fresh_ms if command.fresh_ms else 0
        self.data_age_ms = silent_ms - command.ping_period_ms
        if command.link_up or command.void:
            self.restored_ms = None
        elif self.restored_ms is not None and (primary := self.primary()) is not None:
            # Loaded data is known to age only while the primary runs.
            self.data_age_ms = primary.pong_received_ms - self.restored_ms
        self.link_up, self.sync_failed = command.link_up, command.sync_failed
        self.has_missed_writes &= self.me.is_replica and not command.link_up
        self.syncing = command.syncing or command.void
        self.synced = (self.synced or command.link_up) and not command.void
        if command.link_up and (primary := self.primary()) is not None:
            self.linked_to, self.data_source = primary.node_id, (primary.node_id, primary.config_epoch)
        self.primary_is_comparing = command.primary_is_comparing
        self.status_number += 1
        self.me.link_down = self.settings.unsharded and self.me.is_replica and not command.link_up
        self._step_down.status_reported(command)
        self._prober.announce_health(self.autopilot.coordinator_id)
        self.diverged, self.has_keys = command.diverged, command.has_keys
        # A founding cluster has no data to lack, and is spared a rumor from each of its replicas.
        if (command.link_up or command.void or command.diverged) and not self.is_founding:
            self._roles.set_loading(command.void or command.diverged)
