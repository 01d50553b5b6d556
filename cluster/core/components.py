"""Builds the components of the cluster state machine, and connects them to each other."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from starling.cluster.core import nodes_format
from starling.cluster.core.admin_commands import (
    Reset,
)
from starling.cluster.core.autopilot.autopilot import Autopilot
from starling.cluster.core.autopilot.participant import Participant
from starling.cluster.core.data.rumor_trace import RumorTrace
from starling.cluster.core.data.slot_transitions import TemporaryStates
from starling.cluster.core.data.statistics import GossipStats
from starling.cluster.core.discovery.discovery import Discovery
from starling.cluster.core.failover.elections.candidate import Candidate
from starling.cluster.core.failover.elections.crashes import Crashes
from starling.cluster.core.failover.elections.election_timer import ElectionTimer
from starling.cluster.core.failover.elections.eligibility import Eligibility
from starling.cluster.core.failover.elections.manual_status import ManualFailoverStatus
from starling.cluster.core.failover.elections.restored import RestoredReplica
from starling.cluster.core.failover.elections.voter import RequestedSlots, Voter
from starling.cluster.core.failover.handover.manual import ManualFailover
from starling.cluster.core.failover.handover.replica_migration import SpareReplicas
from starling.cluster.core.failover.handover.restart import Restart
from starling.cluster.core.failover.handover.step_down import StepDown
from starling.cluster.core.failover.voter_lists.old_list import OldList
from starling.cluster.core.failover.voter_lists.voter_agreement import VoterAgreement
from starling.cluster.core.failover.voter_lists.voter_state import VoterStates
from starling.cluster.core.failover.voter_lists.wanted import WantedVoters
from starling.cluster.core.failover.write_acks.epoch_grants import EpochGrants
from starling.cluster.core.failover.write_acks.in_sync import InSyncSets
from starling.cluster.core.failover.write_acks.read_lease import ReadLease
from starling.cluster.core.failover.write_acks.reelection import Reelection
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.gossip.anti_entropy import AntiEntropy
from starling.cluster.core.gossip.claim_bursts import ClaimBursts
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.gossip.round_trip import RoundTrip
from starling.cluster.core.health import Health
from starling.cluster.core.identity.check import IdentityCheck
from starling.cluster.core.identity.old_copy import OldCopy
from starling.cluster.core.identity.witness import Witness
from starling.cluster.core.membership.addresses import Addresses
from starling.cluster.core.membership.capabilities import CapabilityExchange
from starling.cluster.core.membership.database_switch import DatabaseSwitch
from starling.cluster.core.membership.forgetting import Forgetting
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
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state.state import State
from starling.cluster.core.steady import Steady
from starling.protocol.gossip import messages as bus
from starling.protocol.spread import DatedSpread

_NEVER_MS = 1 << 80


def _earliest_ms(deadlines: Iterable[Callable[[], int | None]], earliest_ms: int = _NEVER_MS) -> int:
    for deadline_ms in deadlines:
        due_ms = deadline_ms()
        if due_ms is not None and due_ms < earliest_ms:
            earliest_ms = due_ms
    return earliest_ms


class Components:
    """The objects that implement each protocol, created in dependency order.

    One that must call an object created later does so through a callback.
    """

    def __init__(self, state: State) -> None:
        self._state = state
        self.stats, self.rumor_trace = GossipStats(), RumorTrace()
        self._build_membership()
        self._build_voting()
        self._build_failover()
        self._build_slot_migration()
        self._build_services()
        self._build_identity()
        self._collect_timers()

    def _build_membership(self) -> None:
        state = self._state
        env, outbox, members, voters = state.env, state.outbox, state.members, state.voters
        slot_map, epochs, votes = state.slot_map, state.epochs, state.votes
        local_copy, management = state.local_copy, state.management
        self.round_trip = RoundTrip()
        self.gossip = Gossip(
            env, outbox, members, self.stats, self.rumor_trace, self.round_trip, self._merge_rumor
        )
        self.bursts = ClaimBursts(env, outbox, members, self.gossip)
        self.anti_entropy = AntiEntropy(
            env, outbox, members, state.tombstones, self.stats, self.round_trip, self.gossip, self.bursts,
            self.merge,
        )  # fmt: skip
        slot_states = TemporaryStates()
        self.announcer = Announcer(env, outbox, members, self.gossip, self.bursts, slot_states)

        probe_listener = ProbeListener(
            acked=self._acked,
            alive=lambda peer: self.suspicion.is_alive(peer),
            confirmed=self._confirmed,
            went_silent=lambda peer: self.suspicion.gossip_silence(peer),
            still_silent=lambda peer: self.addresses.try_other_addresses(peer),
            probed_suspect=self._probed_suspect,
        )
        self.prober = Prober(
            env, outbox, members, voters, local_copy, state.archiving, self.round_trip, probe_listener
        )
        self.suspicion = Suspicion(env, outbox, members, voters, self.gossip, self.announcer, self.prober)
        self.addresses = Addresses(env, outbox, members, self.announcer, self.prober)
        self.capabilities = CapabilityExchange(env, outbox, members, state.member_keys)
        self.database_switch = DatabaseSwitch(env, outbox, members, slot_map)

        self.roles = Roles(
            env, outbox, members, slot_map, epochs, votes, local_copy, self.announcer, self._abandon_failover
        )
        self.config_epoch = ConfigEpoch(env, outbox, members, epochs, self.announcer)
        self.slots = Slots(
            env, outbox, members, slot_map, epochs, management, slot_states, self.announcer,
            self.config_epoch, self.roles,
        )  # fmt: skip
        self.membership = Membership(
            env, outbox, members, voters, slot_map, epochs, management, state.tombstones, self.gossip,
            self.announcer, self.addresses, self.slots, self.roles, self.anti_entropy,
            MembershipListener(self._member_changed, self._merge_claim, self._forgotten),
        )  # fmt: skip
        self.forgetting = Forgetting(
            env, outbox, members, voters, slot_map, local_copy, state.tombstones, self.membership.remove
        )
        self.discovery = Discovery(
            env, outbox, members, voters, slot_map, local_copy, management, self.membership, self.addresses,
            self.announcer, self.roles, self._start_over,
        )  # fmt: skip

    def _build_voting(self) -> None:
        state = self._state
        env, outbox, members, voters = state.env, state.outbox, state.members, state.voters
        slot_map, epochs, votes = state.slot_map, state.epochs, state.votes
        promises, local_copy, management = state.promises, state.local_copy, state.management
        self.manual_status = ManualFailoverStatus()
        self.records = SyncRecords(env, outbox, members, voters, votes, promises, management)
        self.read_lease = ReadLease(
            env, outbox, members, voters, slot_map, promises, self.records, self.prober
        )
        self.reelection = Reelection(
            env, outbox, members, voters, slot_map, epochs, local_copy, self.announcer
        )
        self.in_sync = InSyncSets(
            env, outbox, members, voters, slot_map, votes, promises, local_copy, self.records,
            self.read_lease, self.reelection,
        )  # fmt: skip
        self.old_list = OldList(
            outbox,
            voters,
            management,
            self.records,
            self.read_lease,
            lambda: self.agreement.old_list_changed(),
        )
        self.wanted_voters = WantedVoters(
            env, members, voters, slot_map, management, lambda: self.autopilot.leaving_id
        )
        states = VoterStates(
            env, outbox, members, voters, epochs, votes, promises, management, self.slots, self.records,
            self.merge,
        )  # fmt: skip
        self.agreement = VoterAgreement(
            env, outbox, members, voters, epochs, management, states, self.wanted_voters, self.old_list,
            self.round_trip, self._voters_changed,
        )  # fmt: skip
        self.crashes = Crashes(
            env, outbox, members, voters, slot_map, local_copy, self.records, self.round_trip, self.prober,
            self.suspicion,
        )  # fmt: skip
        self.voter = Voter(
            env, outbox, members, voters, epochs, votes, management, self.records, self.crashes,
            RequestedSlots(outbox, members, slot_map),
        )  # fmt: skip

    def _build_failover(self) -> None:
        state = self._state
        env, outbox, members, voters = state.env, state.outbox, state.members, state.voters
        slot_map, epochs, promises = state.slot_map, state.epochs, state.promises
        local_copy, management = state.local_copy, state.management
        self.candidate = Candidate(
            env, outbox, members, voters, epochs, promises, management, self.slots, self.roles, self.records,
            self.prober, self.crashes, self.manual_status, self.agreement,
            Eligibility(env, outbox, members, slot_map, local_copy, self.manual_status),
            ElectionTimer(env, outbox, members, local_copy, self.manual_status),
        )  # fmt: skip
        self.manual = ManualFailover(
            env, outbox, members, voters, slot_map, local_copy, self.manual_status, self.candidate,
            self.config_epoch, self.in_sync, self.prober,
        )  # fmt: skip
        self.step_down = StepDown(
            env, outbox, members, voters, slot_map, local_copy, self.prober, self.candidate, self.manual,
            self.manual_status,
        )  # fmt: skip
        self.restored = RestoredReplica(env, members, local_copy, self.prober)
        self.restart = Restart(
            env, outbox, members, voters, slot_map, local_copy, state.identity, self.records, self.in_sync,
            self.manual,
        )  # fmt: skip
        self.grants = EpochGrants(
            env, outbox, members, voters, slot_map, epochs, self.records, self.announcer, self.config_epoch,
            self.reelection,
        )  # fmt: skip
        self.spare = SpareReplicas(env, outbox, members, slot_map, management, self.roles)

    def _build_slot_migration(self) -> None:
        state = self._state
        env, outbox, members, voters = state.env, state.outbox, state.members, state.voters
        slot_map, epochs, local_copy = state.slot_map, state.epochs, state.local_copy
        self.setslot = SetslotCommands(env, outbox, members, slot_map, self.slots, self.config_epoch)
        self.slot_claims = SlotClaims(
            env, outbox, members, slot_map, epochs, self.slots, self.config_epoch, self.grants
        )
        self.slot_failover = SlotFailover(outbox, members, slot_map, local_copy, self.slots, self.roles)
        grants = EpochGrants(
            env, outbox, members, voters, slot_map, epochs, self.records, self.announcer, self.config_epoch,
            self.reelection,
        )  # fmt: skip
        self.atomic = AtomicMigrations(
            env, outbox, members, voters, slot_map, epochs, local_copy, self.slots, self.records, grants,
            self.manual_status,
        )  # fmt: skip

    def _build_services(self) -> None:
        state = self._state
        env, outbox, members, voters = state.env, state.outbox, state.members, state.voters
        slot_map, local_copy, management = state.slot_map, state.local_copy, state.management
        participant = Participant(
            env, outbox, members, voters, slot_map, local_copy, management, self.roles, self.manual,
            self.manual_status, self.in_sync,
        )  # fmt: skip
        self.autopilot = Autopilot(
            env, outbox, members, voters, slot_map, local_copy, management, self.records, participant,
            self._drop_removed, self.discovery, self.wanted_voters,
        )  # fmt: skip
        self.shared = self.autopilot.shared
        self.health = Health(env, members, voters, slot_map, local_copy, management, state.identity)
        self.steady = Steady(members, voters, slot_map, state.epochs, state.local_copy, state.identity)
        self.publishing = Publishing(env, outbox, members, self.stats)

    def _build_identity(self) -> None:
        state = self._state
        outbox, members, voters, epochs = state.outbox, state.members, state.voters, state.epochs
        self.witness = Witness(outbox, members, voters, self.records)
        self.old_copy = OldCopy(
            outbox, members, state.slot_map, epochs, state.local_copy, self.roles, self.slots, self.records,
            self.in_sync, self.old_list,
        )  # fmt: skip
        self.id_check = IdentityCheck(
            state.env, outbox, members, voters, epochs, state.management, state.identity, self.announcer,
            self.membership, self.old_copy, self._start_over, self._joined,
        )  # fmt: skip

    def _collect_timers(self) -> None:
        """Collects the tick() and deadline_ms() methods of the gossip, failover and other protocol objects,
        in the order in which tick() runs them.
        """
        timed_components = (
            self.gossip,
            self.bursts,
            self.discovery,
            self.membership,
            self.prober,
            self.suspicion,
            self.slots,
            self.restart,
            self.restored,
            self.crashes,
            self.manual,
            self.candidate,
            self.step_down,
            self.read_lease,
            self.in_sync,
            self.reelection,
            self.agreement,
            self.spare,
            self.publishing,
            self.capabilities,
        )
        self._ticks = (*(each.tick for each in timed_components), self.roles.leave_replica_chain)
        updated_components = (self.health, self.grants, self.atomic, self.autopilot, self.shared)
        judging = (self.suspicion, self.in_sync, self.capabilities)
        probing = (self.prober, self.read_lease, *judging)
        periodic = (self.discovery, self.autopilot)
        self._probe_deadlines = tuple(each.deadline_ms for each in probing)
        self._verdict_deadlines = tuple(each.deadline_ms for each in judging)
        self._periodic_deadlines = tuple(each.deadline_ms for each in periodic)
        self._other_deadlines = tuple(
            each.deadline_ms
            for each in (self.id_check, *timed_components, *updated_components)
            if each not in (*probing, *periodic)
        )

    def tick(self) -> None:
        # The queries go first, so that a member that is too old is refused before it can confirm our id.
        self.capabilities.tick()
        self.id_check.tick()
        for tick in (self.discovery.tick,) if self.id_check.pauses_timers else self._ticks:
            tick()

    def tick_probes(self, now_ms: int) -> bool:
        """Sends the probes that are due, and returns True, if a steady node has no other work."""
        if self.prober.awaits_acks or _earliest_ms(self._verdict_deadlines) <= now_ms:
            return False
        self.prober.tick()
        self.read_lease.tick()
        return True

    def deadline_ms(self) -> tuple[int, int]:
        """Returns when tick() is due, and until when this node is steady (steady.py), or 0."""
        if self.id_check.pauses_timers:
            deadlines = self.id_check.deadline_ms, self.capabilities.deadline_ms, self.discovery.deadline_ms
            return _earliest_ms(deadlines), 0
        other_ms = _earliest_ms(self._other_deadlines)
        due_ms = _earliest_ms(self._periodic_deadlines, other_ms)
        is_steady = other_ms == _NEVER_MS and self.steady.is_healthy() and not self.autopilot.has_step
        return self.probe_deadline_ms(due_ms), due_ms if is_steady else 0

    def probe_deadline_ms(self, latest_ms: int) -> int:
        """Returns the first of the deadlines that a routine probe or ack can move, or `latest_ms`."""
        return _earliest_ms(self._probe_deadlines, latest_ms)

    def update(self) -> None:
        """Lets the components react to the input that has just been handled."""
        self.database_switch.update()
        self.autopilot.update()
        self.slot_failover.update()
        self.grants.settle_collision()
        self.slot_claims.update()
        self.atomic.update()
        self.capabilities.update()
        self.shared.update()
        self.health.update()
        self.gossip.flush()
        self.id_check.update()

    def restore(self, loaded: nodes_format.SavedView) -> None:
        self.database_switch.set(is_allowed=loaded.allows_databases)
        self._state.identity.restore()
        self._state.archiving.restore(loaded.archiving)
        self._state.epochs.restore(loaded.current_epoch, loaded.last_vote_epoch)
        self._state.votes.restore(loaded.sync_records, loaded.granted_votes)
        self._state.promises.note_duration(self._state.env.now_ms, loaded.promise_ms)
        self._state.voters.restore(loaded.voter_list, loaded.voters)
        self._state.local_copy.restore(loaded.data, loaded.last_in_sync, loaded.served_id)
        self._state.management.restore(
            loaded.cluster_id, loaded.retired_id, loaded.founding_seeds, is_committed=loaded.is_committed
        )
        self.autopilot.restore(loaded.autopilot)
        if not loaded.is_blank:
            self._state.management.restore_spread(loaded.spread)
        self._state.members.restore(loaded.peers)
        self._state.tombstones.restore(loaded.tombstones)
        self._state.member_keys.restore(
            loaded.bus_keys, self._state.members.others, is_old=not loaded.uses_join_keys
        )
        self.restart.restore(loaded.peers)
        self._state.slot_map.marks.restore(loaded.migrating, loaded.importing)
        self._state.slot_map.add_departed(loaded.departed)
        self.atomic.restore(loaded.migrations)
        owns = bool(
            self._state.members.me.claims
            or self._state.slot_map.importing
            or self._state.slot_map.own_migrations
        )
        self.slots.restore(has_hand_over_epoch=loaded.has_hand_over_epoch)
        self.roles.begin()
        if owns and self._state.members.others:
            self.health.restarted()
        if self._state.members.others and (owns or self._state.voters.keep_their_votes):
            self._state.promises.restarted()
        self.anti_entropy.was_away()
        self.capabilities.ask_all()

    def _joined(self, is_old: bool) -> None:
        """Makes up for the messages that were dropped during the id check."""
        self.gossip.clear()
        self.announcer.claim()
        self.prober.start_over()
        self.membership.restart_handshakes()
        self.discovery.joined()
        self.restart.joined()
        self.anti_entropy.was_away()
        if is_old:
            self.health.restarted()
            self._state.promises.restarted()
            self.capabilities.ask_all()
            self.shared.catch_up.was_away()

    def _start_over(self) -> None:
        self.reset(Reset(hard=True, keys=0))

    def reset(self, command: Reset) -> None:
        was_replica, old_id = self._state.members.me.is_replica, self._state.members.me.node_id
        self.membership.reset(command)
        self._state.local_copy.disown_files()
        if self._state.members.me.node_id != old_id:
            self.id_check.end(is_confirmed=True)
            self.records.reset()
            self._state.local_copy.keep_in_sync(())
        self.agreement.reset()
        self.database_switch.set(is_allowed=False)
        self._state.archiving.restore(0)
        self.atomic.reset(was_replica=was_replica)
        self.discovery.reset()
        self.autopilot.reset()
        self._state.management.restore_spread(DatedSpread(spread=self._state.env.settings.first_spread))

    # Events that concern several components

    def merge(self, fact: bus.Fact, source: Peer) -> bool:
        """Applies a gossiped update about a node's address, slots or failure, and returns whether it
        was new.
        """
        if not bus.is_credible(fact, self._state.epochs.current):
            return False
        match fact:
            case bus.MemberFact():
                return self._merge_member(fact, source)
            case bus.ClaimFact():
                if self.candidate.has_lost_promotion(fact):
                    primary = self._state.members.peers[fact.node_id]
                    if not primary.claim_version and source is not primary:
                        return False  # After our own restart, we cannot tell it from an old claim.
                    self.candidate.take_back(primary, fact)
                return self._merge_claim(fact)
            case bus.SuspectFact():
                return self.suspicion.merge_suspicion(fact)
            case bus.FailFact():
                return self.suspicion.merge_fail(fact, source)

    def _merge_member(self, fact: bus.MemberFact, source: Peer) -> bool:
        if fact.node_id == self._state.members.me.node_id and self.id_check.yield_to(fact):
            return False
        is_news = self.membership.merge(fact)
        if not is_news and fact.node_id == source.node_id:
            self.witness.notify_moved(source, fact)
        return is_news

    def _merge_claim(self, fact: bus.ClaimFact) -> bool:
        if (peer := self._state.members.peers.get(fact.node_id)) is None:
            return False
        before = peer.claim_fact()
        is_news = self.slots.merge(fact)
        if is_news:
            self.bursts.claim_merged(before, fact)
            self.slot_failover.claim_changed(peer)
        return is_news

    def _merge_rumor(self, fact: bus.Fact, source: Peer) -> bool:
        news = self.merge(fact, source)
        self.stats.note_duplicates(not news)
        return news

    def _voters_changed(self) -> None:
        """Starts every count again, because answers under two lists of voters make no majority of either."""
        self.records.drop_superseded(*self.records.all())
        self.candidate.voters_changed()
        self.reelection.voters_changed()
        self.in_sync.voters_changed()
        self.read_lease.promises_handed_over()
        self.grants.stop()
        self.atomic.grants.stop()
        self.atomic.target.voters_changed()

    def _member_changed(self, peer: Peer, before: bus.MemberFact) -> None:
        """Rechecks a member's supported features and clears any suspicion of it, after it has joined or
        announced a higher SWIM incarnation number.
        """
        self.witness.notify_moved(peer, before)
        self.capabilities.member_changed(peer)
        self.restored.member_returned(peer)
        self.suspicion.came_back(peer)

    def _acked(self, peer: Peer, message: bus.Ack) -> None:
        self._state.identity.confirm()
        self.agreement.counts(peer, message.voters_version)
        self.health.answered(peer.node_id, message.number, message.stale)
        self.candidate.note_voted_out(peer, message.voted_out)
        self.capabilities.heard_from(peer)
        if message.accused:
            self.suspicion.answer_accuser(peer, message.accused)
        self.anti_entropy.compare(peer, message.view)

    def _confirmed(self, peer: Peer, sent_ms: int, message: bus.Ack) -> None:
        self.reelection.note_voted_out(message.voted_out)
        self.read_lease.probe_confirmed(peer, sent_ms, message)

    def _probed_suspect(self, peer: Peer) -> None:
        self.suspicion.send_member_fact(peer)
        self.addresses.try_other_addresses(peer)

    def _drop_removed(self) -> None:
        self.records.drop_removed()
        self.membership.drop_removed()

    def _forgotten(self, node_id: str) -> None:
        self._state.promises.forget(node_id)
        self.addresses.forget(node_id)
        self.prober.forget(node_id)
        self.suspicion.forget(node_id)
        self.publishing.forget(node_id)
        self.capabilities.forget(node_id)

    def _abandon_failover(self) -> None:
        self.candidate.abandon()
        self.manual.abandon()
