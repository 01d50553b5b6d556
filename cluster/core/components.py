"""Builds the components of the cluster state machine, and connects them to each other."""

from __future__ import annotations

from functools import partial

from starling.cluster.core import nodes_format
from starling.cluster.core.admin_commands import (
    Reset,
)
from starling.cluster.core.autopilot.autopilot import Autopilot
from starling.cluster.core.autopilot.participant import Participant
from starling.cluster.core.data.slot_transitions import TemporaryStates
from starling.cluster.core.discovery.discovery import Discovery
from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover.candidate import Candidate
from starling.cluster.core.failover.crashes import Crashes
from starling.cluster.core.failover.election_timer import ElectionTimer
from starling.cluster.core.failover.eligibility import Eligibility
from starling.cluster.core.failover.epoch_grants import EpochGrants
from starling.cluster.core.failover.in_sync import InSyncSets
from starling.cluster.core.failover.manual import ManualFailover
from starling.cluster.core.failover.manual_status import ManualFailoverStatus
from starling.cluster.core.failover.read_lease import ReadLease
from starling.cluster.core.failover.reelection import Reelection
from starling.cluster.core.failover.replica_migration import SpareReplicas
from starling.cluster.core.failover.restart import Restart
from starling.cluster.core.failover.restored import RestoredReplica
from starling.cluster.core.failover.step_down import StepDown
from starling.cluster.core.failover.sync_records import SyncRecords
from starling.cluster.core.failover.voter import Voter
from starling.cluster.core.failover.voter_agreement import VoterAgreement
from starling.cluster.core.failover.voter_changes import VoterChanges
from starling.cluster.core.failover.voter_state import VoterStates
from starling.cluster.core.gossip.anti_entropy import AntiEntropy
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.gossip.round_trip import RoundTrip
from starling.cluster.core.health import Health
from starling.cluster.core.membership.addresses import Addresses
from starling.cluster.core.membership.capabilities import CapabilityExchange
from starling.cluster.core.membership.members import Membership, MembershipListener
from starling.cluster.core.membership.probe import ProbeListener, Prober
from starling.cluster.core.membership.suspicion import Suspicion
from starling.cluster.core.migration.atomic.protocol import AtomicMigrations
from starling.cluster.core.migration.keys.claims import SlotClaims
from starling.cluster.core.migration.keys.failover import SlotFailover
from starling.cluster.core.migration.keys.setslot import SetslotCommands
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.myself.config_epoch import ConfigEpoch
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.peers import Peer
from starling.cluster.core.pubsub.publishing import Publishing
from starling.cluster.core.queries import Queries
from starling.cluster.core.slots.ownership import Slots
from starling.protocol.gossip import messages as bus


class Components(Queries):
    """A node's view of the cluster, with the objects that implement each protocol on it. Core extends it."""

    def _build_components(self) -> None:
        """Creates the objects that implement gossip, membership, failover, slots and Pub/Sub, in dependency
        order.

        One that must call an object created later does so through a callback to a method of this class.
        """
        self._round_trip = RoundTrip()
        self._gossip = Gossip(self, self._round_trip, self._merge_rumor)
        self._anti_entropy = AntiEntropy(self, self._round_trip, self._gossip, self._merge)
        slot_states = TemporaryStates()
        self._announcer = Announcer(self, self._gossip, slot_states)

        probe_listener = ProbeListener(
            acked=self._acked,
            alive=self._alive,
            confirmed=self._confirmed,
            went_silent=self._went_silent,
            still_silent=self._still_silent,
            probed_suspect=self._probed_suspect,
        )
        self._prober = Prober(self, self._round_trip, probe_listener)
        self._suspicion = Suspicion(self, self._gossip, self._announcer, self._prober)
        self._addresses = Addresses(self, self._announcer, self._prober)
        self._capabilities = CapabilityExchange(self)

        self._roles = Roles(self, self._announcer, self._abandon_failover)
        self._config_epoch = ConfigEpoch(self, self._announcer)
        self._slots = Slots(self, slot_states, self._announcer, self._config_epoch, self._roles)
        self._membership = Membership(
            self,
            self._gossip,
            self._announcer,
            self._addresses,
            self._slots,
            self._roles,
            self._anti_entropy,
            MembershipListener(self._member_changed, self._merge_claim, self._forgotten),
        )
        start_over = partial(self._reset, Reset(hard=True, keys=0))
        self.discovery = Discovery(
            self, self._membership, self._addresses, self._announcer, self._roles, start_over
        )

        self._build_failover()
        self._build_slot_migration()
        self._build_autopilot()
        self._health = Health(self)
        self._publishing = Publishing(self)
        self.unsent_publications = self._publishing.unsent
        """The queue to which PUBLISH and SPUBLISH append (channel, message, is sharded)."""
        self.published_after = "", 0
        """In an unsharded cluster, the replication ID and offset of the writes before those messages."""

    def _build_failover(self) -> None:
        self._manual_status = ManualFailoverStatus()
        self._records = SyncRecords(self)
        self._read_lease = ReadLease(self, self._records, self._prober)
        self._reelection = Reelection(self, self._announcer)
        self._in_sync = InSyncSets(self, self._records, self._read_lease, self._reelection)
        self._voter_changes = VoterChanges(
            self,
            self._records,
            self._in_sync,
            self._read_lease,
            self._reelection,
            leaving_id=lambda: self.autopilot.leaving_replica,
            has_spread_record=lambda: self.autopilot.is_record_on_majority(),
        )
        states = VoterStates(self, self._records, self._merge)
        self._agreement = VoterAgreement(self, states, self._voters_changed)
        self._crashes = Crashes(self, self._records, self._round_trip, self._prober, self._suspicion)
        self._voter = Voter(self, self._records, self._crashes)
        self._candidate = Candidate(
            self,
            self._slots,
            self._roles,
            self._records,
            self._prober,
            self._crashes,
            self._manual_status,
            self._agreement,
            Eligibility(self, self._manual_status),
            ElectionTimer(self, self._manual_status),
        )
        self._manual = ManualFailover(
            self, self._manual_status, self._candidate, self._config_epoch, self._in_sync, self._prober
        )
        self._step_down = StepDown(self, self._prober, self._candidate, self._manual, self._manual_status)
        self._restored = RestoredReplica(self, self._prober)
        self._restart = Restart(self, self._records, self._in_sync, self._manual)
        self._grants = EpochGrants(self, self._records, self._announcer, self._config_epoch, self._reelection)
        self._spare = SpareReplicas(self, self._roles)

    def _build_slot_migration(self) -> None:
        self._setslot = SetslotCommands(self, self._slots, self._config_epoch)
        self._slot_claims = SlotClaims(self, self._slots, self._config_epoch, self._grants)
        self._slot_failover = SlotFailover(self, self._slots, self._roles)
        grants = EpochGrants(self, self._records, self._announcer, self._config_epoch, self._reelection)
        self._atomic = AtomicMigrations(
            self, self._slots, self._roles, self._records, grants, self._manual_status
        )

    def _build_autopilot(self) -> None:
        participant = Participant(
            self, self._roles, self._manual, self._manual_status, self._in_sync, self._voter_changes
        )
        self.autopilot = Autopilot(
            self, self._records, participant, self._membership.drop_removed, self.discovery
        )
        self.shared = self.autopilot.shared

    def _collect_timers(self) -> None:
        """Collects the tick() and deadline_ms() methods of the gossip, failover and other protocol objects,
        in the order in which Core.tick() runs them.
        """
        timed_components = (
            self._gossip,
            self.discovery,
            self._membership,
            self._prober,
            self._suspicion,
            self._slots,
            self._restart,
            self._restored,
            self._crashes,
            self._manual,
            self._candidate,
            self._step_down,
            self._read_lease,
            self._in_sync,
            self._reelection,
            self._voter_changes,
            self._agreement,
            self._spare,
            self._publishing,
            self._capabilities,
        )
        self._ticks = tuple(component.tick for component in timed_components)
        updated_components = (self._health, self._grants, self._atomic, self.autopilot, self.shared)
        self._deadlines = tuple(each.deadline_ms for each in (*timed_components, *updated_components))

    def _restore(self, loaded: nodes_format.SavedView) -> None:
        self.raise_epoch(loaded.current_epoch)
        self.last_vote_epoch = self.inherited_epoch = loaded.last_vote_epoch
        self.marks.restore(loaded.migrating, loaded.importing)
        self.me.incarnation = self.saved_incarnation = loaded.incarnation
        self.sync_records.update(loaded.sync_records)
        self.granted_votes = loaded.granted_votes
        self.promises.note_duration(self.now_ms, loaded.promise_ms)
        self.voter_list = loaded.voter_list
        self.set_voters(loaded.voters)
        self.last_in_sync, self.served_id = loaded.last_in_sync, loaded.served_id
        self.saved_data = loaded.data
        self.cluster_id, self.retired_id = loaded.cluster_id, loaded.retired_id
        self.founding_seeds, self.is_committed = loaded.founding_seeds, loaded.is_committed
        self.is_founding = bool(loaded.founding_seeds)
        self.autopilot.restore(loaded.autopilot)
        for peer in loaded.peers:
            if peer is not self.me:
                # nodes.conf does not store the voters behind a FAIL, and other nodes ignore a FAIL without
                # them. Nodes that have the voters will resend it. If none has, the failure is detected again
                # within the node timeout.
                peer.failed = peer.suspected = False
                self.peers[peer.node_id] = peer
                self.rehash(peer)
                self.failure_flags_changed(peer)
        self.list_members()
        self.departed = loaded.departed
        self._atomic.restore(loaded.migrations)
        owns = bool(self.me.claims or self.importing or self.own_migrations)
        self._slots.restore()
        self._roles.begin()
        if owns and self.members:
            self._health.restarted()
        if self.members and (owns or self.voters.keep_their_votes):
            self.promises.restarted()
        self._anti_entropy.was_away()
        self._capabilities.ask_all()

    def _reset(self, command: Reset) -> None:
        was_replica, old_id = self.me.is_replica, self.me.node_id
        self._membership.reset(command)
        self.saved_data = self.restored_ms = None
        if self.me.node_id != old_id:
            self._records.reset()
        self._agreement.reset()
        self._atomic.reset(was_replica=was_replica)
        self.discovery.reset()
        self.autopilot.reset()

    # Events that concern several components

    def _merge(self, fact: bus.Fact, source: Peer) -> bool:
        """Applies a gossiped update about a node's address, slots or failure, and returns whether it
        was new.
        """
        if not bus.is_credible(fact, self.current_epoch):
            return False
        match fact:
            case bus.MemberFact():
                return self._membership.merge(fact)
            case bus.ClaimFact():
                if self._candidate.has_lost_promotion(fact):
                    primary = self.peers[fact.node_id]
                    if not primary.claim_version and source is not primary:
                        return False  # After our own restart, we cannot tell it from an old claim.
                    self._candidate.take_back(primary, fact)
                return self._merge_claim(fact)
            case bus.SuspectFact():
                return self._suspicion.merge_suspicion(fact)
            case bus.FailFact():
                return self._suspicion.merge_fail(fact, source)

    def _merge_claim(self, fact: bus.ClaimFact) -> bool:
        is_news = self._slots.merge(fact)
        if is_news:
            self._slot_failover.claim_changed(self.peers[fact.node_id])
        return is_news

    def _merge_rumor(self, fact: bus.Fact, source: Peer) -> bool:
        news = self._merge(fact, source)
        self.stats.duplicates += not news
        return news

    def _voters_changed(self) -> None:
        """Starts every count again, because answers under two lists of voters make no majority of either."""
        self._records.drop_superseded(*self._records.all())
        self._candidate.voters_changed()
        self._reelection.voters_changed()
        self._in_sync.voters_changed()
        self._read_lease.promises_handed_over()
        self._grants.stop()
        self._atomic.grants.stop()
        self._atomic.target.voters_changed()

    def _member_changed(self, peer: Peer) -> None:
        """Rechecks a member's supported features and clears any suspicion of it, after it has joined or
        announced a higher SWIM incarnation number.
        """
        self._capabilities.member_changed(peer)
        self._restored.member_returned(peer)
        self._suspicion.came_back(peer)

    def _compare(self, peer: Peer, view: int) -> None:
        differed = self.stats.differs_long
        self.stats.compared(self.now_ms, equal=view == self.view_hash)
        if differed and not self.stats.differs_long:
            self.emit(ClusterEvent("verbose", "Views of the cluster agree again", "views-agree"))
        elif self.stats.differs_long and not differed:
            self.emit(
                ClusterEvent("verbose", "Views of the cluster have differed for a long time", "views-differ")
            )
        self._anti_entropy.compare(peer, view)

    def _acked(self, peer: Peer, message: bus.Ack) -> None:
        self._agreement.counts(peer, message.voters_version)
        self._health.answered(peer.node_id, message.number, message.stale)
        self._candidate.note_voted_out(peer, message.voted_out)
        self._capabilities.heard_from(peer)
        if message.accused:
            self._suspicion.answer_accuser(peer, message.accused)
        self._compare(peer, message.view)

    def _alive(self, peer: Peer) -> None:
        self._suspicion.is_alive(peer)

    def _confirmed(self, peer: Peer, sent_ms: int, message: bus.Ack) -> None:
        self._reelection.note_voted_out(message.voted_out)
        self._read_lease.probe_confirmed(peer, sent_ms, message)

    def _went_silent(self, peer: Peer) -> None:
        self._suspicion.gossip_silence(peer)

    def _still_silent(self, peer: Peer) -> None:
        self._addresses.try_other_addresses(peer)

    def _probed_suspect(self, peer: Peer) -> None:
        self._suspicion.send_member_fact(peer)
        self._addresses.try_other_addresses(peer)

    def _forgotten(self, node_id: str) -> None:
        self.promises.forget(node_id)
        self._addresses.forget(node_id)
        self._prober.forget(node_id)
        self._suspicion.forget(node_id)
        self._publishing.forget(node_id)
        self._capabilities.forget(node_id)

    def _abandon_failover(self) -> None:
        self._candidate.abandon()
        self._manual.abandon()
