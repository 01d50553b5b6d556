"""Passes each bus message to the component that handles it."""

from __future__ import annotations

from starling.cluster.core.components import Components
from starling.cluster.core.effects import Address
from starling.cluster.core.membership.standing import address_of
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.cluster.core.state.outbox import is_about_capabilities, needs_id
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_messages import AutopilotMessage
from starling.protocol.gossip.discovery import Removed
from starling.protocol.gossip.identity import IdCheck, IdInUse, IdStatus
from starling.protocol.gossip.voter_messages import VoterPromise, VoterProposal, VoterState
from starling.protocol.values import component

_ID_MESSAGES = IdCheck, IdStatus, IdInUse


@component
class MessageDispatch:
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _promises: parts.Promises
    _local_copy: parts.LocalCopy
    _identity: parts.Identity
    _archiving: parts.Archiving
    _to: Components

    def receive(self, source: Address, message: bus.Message) -> None:
        is_held = self._identity.is_held
        sender = self._members.get(message.sender)
        if sender is not None and sender.is_refused and not is_about_capabilities(message):
            self._to.capabilities.turn_away(sender, address_of(source, message))
        elif not is_held and needs_id(message) and not isinstance(message, Removed):
            self._outbox.note_contact(address_of(source, message))
        elif self._to.discovery.receive(source, message):
            pass
        elif not is_held or type(message) in _ID_MESSAGES:
            self._receive_id_check(source, message)
        elif isinstance(message, bus.Meet):
            self._to.membership.receive_meet(source, message)
        elif isinstance(message, bus.Welcome):
            self._to.membership.receive_welcome(source, message)
        elif (peer := self._to.membership.sender_of(message)) is not None:
            self._epochs.see(message.epoch)
            if isinstance(message, bus.AddressHint):
                self._to.addresses.receive(source, message)
            elif isinstance(message, bus.Probe) and peer.stale():
                self._send_current_owners(peer, source)
            self._outbox.answer_by_link(source.by_link)
            self.receive_from(peer, message)
            if source.host != peer.host:
                self._to.addresses.observed_at(peer, source.host)

    def _receive_id_check(self, source: Address, message: bus.Message) -> None:
        """These messages change nothing in our view, because either side may be a second process."""
        match message:
            case IdStatus():
                self._to.id_check.receive_status(source, message)
            case _ if self._identity.holder_address:
                pass
            case IdCheck() if message.sender == self._members.me.node_id:
                self._to.id_check.receive_own_check(source, message)
            case IdCheck():
                self._to.witness.receive_check(source, message)
            case IdInUse():
                self._to.witness.receive_in_use(message)
            case _ if (peer := self._members.get(message.sender)) is not None:
                self._outbox.answer_by_link(source.by_link)
                self.receive_from(peer, message)

    def receive_from(self, peer: Peer, message: bus.Message) -> None:
        match message:
            case bus.Probe():
                self._receive_probe(peer, message)
            case bus.Ack():
                self._to.prober.receive_ack(peer, message)
            case bus.ProbeRequest():
                self._to.prober.receive_request(peer, message)
            case bus.IndirectAck():
                self._to.prober.receive_indirect_ack(peer, message)
            case bus.Rumors(rumors=()):
                self._to.capabilities.receive_query(peer, message)
            case bus.RumorAcks(acks=()):
                self._to.capabilities.receive_answer(peer, message)
                if peer.is_refused:
                    self._to.health.refused(peer.node_id)
            case bus.Rumors():
                self._to.gossip.receive_rumors(peer, message)
            case bus.RumorAcks():
                self._to.gossip.receive_acks(peer, message)
            case bus.FailureReports():
                self._to.suspicion.receive_reports(peer, message)
            case bus.Update():
                self._to.merge(message.claim, peer)
            case bus.ViewRequest():
                self._to.forgetting.receive(message.tombstones)
                self._to.anti_entropy.receive_request(peer, message)
            case bus.View():
                self._to.forgetting.receive(message.tombstones)
                self._to.anti_entropy.receive_view(peer, message)
            case bus.TakeOverRequest():
                self._to.manual.receive_take_over_request(peer, message)
            case bus.PauseRequest():
                self._to.manual.receive_pause_request(peer)
            case bus.PausedOffset():
                self._to.manual.receive_offset(peer, message)
            case bus.Published():
                self._to.publishing.receive(peer, message)
            case bus.PublishAck():
                self._to.publishing.receive_ack(peer, message)
            case bus.PublishLoss() | bus.PublishLossAck():
                self._to.publishing.losses.receive(peer, message)
            case AutopilotMessage():
                self._to.autopilot.receive(message)
            case _:
                self._receive_failover(peer, message)

    def _receive_failover(self, peer: Peer, message: bus.Message) -> None:
        match message:
            case bus.Vote() | bus.InSyncAck() | bus.EpochGrant() | bus.OwnerConfirmed() if (
                not self._to.agreement.counts(peer, message.voters_version)
            ):
                pass
            case VoterProposal():
                self._to.agreement.receive_proposal(peer, message)
            case VoterPromise():
                self._to.agreement.receive_promise(peer, message)
            case VoterState():
                self._to.agreement.receive_state(peer, self._to.autopilot.screened(message))
            case bus.VoterListUpdate():
                self._to.old_list.receive(peer, message)
            case bus.DiskCheckRequest() | bus.DiskChecked():
                self._to.step_down.disk_check.receive(peer, message)
            case bus.CrashCheck():
                self._to.crashes.receive_request(peer, message)
            case bus.CrashConfirmed():
                self._to.crashes.receive_confirmation(peer, message)
            case bus.LastWrite():
                self._local_copy.note_last_write(peer, message.offset)
            case bus.VoteRequest():
                if self._to.old_list.admits(peer, message.voters):
                    self._to.voter.receive_request(peer, message)
            case bus.Vote():
                self._to.candidate.receive_vote(peer, self._to.autopilot.screened(message))
                self._to.slot_failover.receive_vote(message)
                self._to.reelection.receive_vote(peer, message)
            case bus.InSync():
                self._to.candidate.receive_record(peer, message)
            case bus.InSyncAck():
                self._to.in_sync.receive_ack(peer, message)
            case bus.RestartedWithoutData():
                self._to.restart.receive_take_over_request(peer)
            case bus.RestartedWithoutDataAck():
                self._to.restart.receive_answer(peer, message)
            case bus.VoteRefused():
                self._to.candidate.receive_refusal(peer, message)
                self._to.reelection.receive_refusal(message)
            case bus.ElectionEnded():
                self._to.records.withdraw(peer, message)
            case _:
                self._receive_migration(peer, message)

    def _receive_migration(self, peer: Peer, message: bus.Message) -> None:
        match message:
            case bus.SlotsHandedOver():
                self._to.slots.receive_handed_over(peer, message)
            case bus.StillMigrating():
                self._to.slot_failover.receive_still_migrating(peer, message)
            case bus.EpochRequest():
                self._to.merge(message.claim, peer)
                self._to.grants.receive_request(peer, message)
            case bus.EpochGrant():
                self._to.grants.receive_grant(peer, message)
                self._to.atomic.grants.receive_grant(peer, message)
            case bus.MigrationStatus():
                self._to.merge(message.claim, peer)
                self._to.atomic.receive_status(peer, message)
            case bus.OwnerCheck():
                self._to.merge(message.claim, peer)
                self._to.atomic.target.receive_check(peer, message)
            case bus.OwnerConfirmed():
                self._to.atomic.target.receive_confirmation(peer, message)

    def _receive_probe(self, peer: Peer, message: bus.Probe) -> None:
        successor = self._members.slotless_successor(peer)
        stale = peer.stale() or successor is not None or self._to.voter.voted_to_replace(peer)
        if successor is not None:
            self._outbox.send_claim(peer, successor)
        promise_ms = 0 if stale else self._promises.promise(peer)
        if message.accused:
            self._to.suspicion.answer_accuser(peer, message.accused)
        voted_out = (
            self._to.records.voted_out_primary_of(peer) if peer.is_replica else self._to.records.voted_out()
        )
        self._to.prober.receive_probe(peer, message, stale=stale, voted_out=voted_out, promise_ms=promise_ms)
        self._to.capabilities.heard_from(peer)
        self._archiving.merge(message.archiving)
        self._to.anti_entropy.compare(peer, message.view)

    def _send_current_owners(self, peer: Peer, source: Address) -> None:
        """Corrects a member that still claims slots it has lost, by sending it the slots and config epochs of
        their current owners. It must step down even if we have a wrong address for it.
        """
        lost = slotset.without(peer.claims, peer.owned)
        for node_id in sorted(self._slot_map.owners.among(lost)):
            owner = self._members.peers[node_id]
            if owner is not peer:
                self._outbox.send_claim(peer, owner)
                if source[:2] != (peer.host, peer.bus_port):
                    update = bus.Update(*self._outbox.header(), owner.claim_fact())
                    self._outbox.send(source, update, reliable=source.by_link)
