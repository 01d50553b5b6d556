"""The entry point of the cluster state machine. It takes inputs with the current time and returns *effects*:
I/O for the server to perform, such as sending a message or saving nodes.conf.

After each input (receive, execute or tick), the server carries out take_effects() in order and sets its timer
to deadline_ms(). The state machine is deterministic: the same inputs at the same times, with the same random
seed, produce the same effects.

A node that was suspended (SIGSTOP, a paused VM, a slow command) must not serve from an outdated view. The
server therefore calls tick() before it serves a client at any time after `lease_ends_ms`.
"""

from __future__ import annotations

import random
from functools import partial

from starling.cluster.core import nodes_format
from starling.cluster.core.admin_commands import (
    AddSlots,
    AdminCommand,
    BumpEpoch,
    CommandRefused,
    DataLoaded,
    DataSetAside,
    DelSlots,
    FailoverCommand,
    FlushSlots,
    Forget,
    HandOver,
    HostnameResolved,
    KeysLoaded,
    MarksChanged,
    MarksLoaded,
    MarksReplicated,
    Meet,
    MigrationCommand,
    ProposeInSync,
    Publish,
    ReplicaReported,
    Replicate,
    ReplicationStatus,
    Reset,
    SaveConfig,
    SeedResolved,
    SetConfigEpoch,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    SetSlotStable,
)
from starling.cluster.core.autopilot.autopilot import Autopilot
from starling.cluster.core.autopilot.io import AutopilotCommand
from starling.cluster.core.autopilot.participant import Participant
from starling.cluster.core.discovery.discovery import Discovery
from starling.cluster.core.effects import Address, ClusterEvent, Effect, Persist
from starling.cluster.core.failover.election import Election, ManualFailoverStatus
from starling.cluster.core.failover.epoch_grants import EpochGrants
from starling.cluster.core.failover.epochs import Epochs
from starling.cluster.core.failover.in_sync import InSyncSets
from starling.cluster.core.failover.manual import ManualFailover
from starling.cluster.core.failover.replica_migration import SpareReplicas
from starling.cluster.core.failover.restart import Restart
from starling.cluster.core.failover.roles import Roles
from starling.cluster.core.failover.sync_records import SyncRecords
from starling.cluster.core.gossip.anti_entropy import AntiEntropy
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.gossip.round_trip import RoundTrip
from starling.cluster.core.health import Health
from starling.cluster.core.member_list import SharedView
from starling.cluster.core.membership.addresses import Addresses
from starling.cluster.core.membership.announce import Announcer
from starling.cluster.core.membership.capabilities import CapabilityExchange
from starling.cluster.core.membership.members import Membership, MembershipListener, make_node_id
from starling.cluster.core.membership.probe import ProbeListener, Prober
from starling.cluster.core.membership.suspicion import Suspicion
from starling.cluster.core.migrations import admission
from starling.cluster.core.migrations.protocol import AtomicMigrations
from starling.cluster.core.peers import Peer
from starling.cluster.core.pubsub.publishing import Publishing
from starling.cluster.core.queries import Queries
from starling.cluster.core.settings import Settings
from starling.cluster.core.slots.claims import SlotClaims
from starling.cluster.core.slots.migration import Migration
from starling.cluster.core.slots.open_slots import SlotFailover
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.slots.states import SlotMark, SlotStates
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_messages import AutopilotMessage
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES
from starling.protocol.position import Content, DataReport

__all__ = ["Core", "Settings"]

LATE_MIN_MS = 100


class Core(Queries):
    """One node's cluster state machine: its view of the cluster, and the protocols that maintain that view.

    Command handlers may read these attributes of State: `me`, `peers` (by id, including this node),
    `current_epoch`, `last_vote_epoch`, `is_ok`, `owners`, `migrating`, `importing`, and `messages_sent` and
    `messages_received` (by kind). `serving` has a 1 for each slot whose requests need no redirection check.
    """

    def __init__(
        self,
        settings: Settings,
        rng: random.Random,
        now_ms: int,
        *,
        host: str,
        port: int,
        bus_port: int,
        saved: str | None = None,
    ) -> None:
        """Creates a new node, or restores one from `saved`, the text of its nodes.conf.

        Raises CorruptNodesConf if that text is invalid or truncated. `host` may be "" until another node
        tells us our address.
        """
        loaded = nodes_format.parse(saved) if saved is not None else None
        if loaded is not None:
            me = loaded.me
            me.host = host or me.host
            me.port, me.bus_port, me.is_loading = port, bus_port, me.is_replica
        else:
            me = Peer(make_node_id(rng), host, port, bus_port)
        me.suspected = me.failed = me.no_address = False
        me.reachable = True
        me.tls_port = settings.announce_tls_port
        me.hostname = settings.announce_hostname
        me.client_endpoint = settings.client_endpoint
        me.no_failover = settings.replica_no_failover
        self._open(settings, rng, now_ms, me)
        self.emit(ClusterEvent("debug", f"Node {me.node_id} has started", "started", me.node_id))
        if loaded is not None:
            self._restore(loaded)
        else:
            self._roles.begin()
        self._announcer.claim()
        self._settle()

    @classmethod
    def formed(cls, settings: Settings, rng: random.Random, now_ms: int, me: Peer, base: SharedView) -> Core:
        """Creates a running member of an already formed cluster whose view is `base`, for simulations."""
        core = cls.__new__(cls)
        core._open(settings, rng, now_ms, me, base)
        core.is_ok = True
        core.synced = me.is_replica
        core._roles.begin()
        core._slots.begin(base)
        core._settle()
        return core

    def _open(
        self, settings: Settings, rng: random.Random, now_ms: int, me: Peer, base: SharedView | None = None
    ) -> None:
        if me.capabilities is None:
            me.capabilities = ALL_CAPABILITIES
        super().__init__(settings, rng, now_ms, me, base)
        self._build_components()
        self._collect_timers()
        self.inputs = 0
        """Counts the messages, commands and timer ticks handled. The cluster view changes only with one."""
        self._deadline_ms: int | None = None
        self._persist_at: int | None = None
        self.lease_ends_ms = now_ms + settings.node_timeout_ms

    def _build_components(self) -> None:
        """Creates the objects that implement gossip, membership, failover, slots and Pub/Sub, in dependency
        order.

        One that must call an object created later does so through a callback to a method of this class.
        """
        self._round_trip = RoundTrip()
        self._gossip = Gossip(self, self._round_trip, self._merge_rumor)
        self._anti_entropy = AntiEntropy(self, self._round_trip, self._gossip, self._merge)
        slot_states = SlotStates()
        self._announcer = Announcer(self, self._gossip, slot_states)

        probe_listener = ProbeListener(
            acked=self._acked,
            alive=self._alive,
            confirmed=self._confirmed,
            doubted=self._doubted,
            still_silent=self._still_silent,
            probed_suspect=self._probed_suspect,
        )
        self._prober = Prober(self, self._round_trip, probe_listener)
        self._suspicion = Suspicion(self, self._gossip, self._announcer, self._prober)
        self._addresses = Addresses(self, self._announcer, self._prober)
        self._capabilities = CapabilityExchange(self)

        self._roles = Roles(self, self._announcer, self._abandon_failover)
        self._epochs = Epochs(self, self._announcer)
        self._slots = Slots(self, slot_states, self._announcer, self._epochs, self._roles)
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

        self._manual_status = ManualFailoverStatus()
        self._records = SyncRecords(self)
        self._in_sync = InSyncSets(self, self._records, self._announcer, self._prober)
        self._election = Election(
            self, self._slots, self._roles, self._records, self._prober, self._manual_status
        )
        self._manual = ManualFailover(self, self._manual_status, self._election, self._epochs, self._in_sync)
        self._restart = Restart(self, self._records, self._in_sync, self._manual)
        self._grants = EpochGrants(self, self._records, self._announcer, self._epochs, self._in_sync)
        self._spare = SpareReplicas(self, self._roles)

        self._build_slot_migration()
        self._build_autopilot()
        self._health = Health(self)
        self._publishing = Publishing(self)
        self.unsent_publications = self._publishing.unsent
        """The queue to which PUBLISH and SPUBLISH append (channel, message, is sharded)."""

    def _build_slot_migration(self) -> None:
        self._migration = Migration(self, self._slots, self._epochs)
        self._slot_claims = SlotClaims(self, self._slots, self._epochs, self._grants)
        self._slot_failover = SlotFailover(self, self._slots, self._roles)
        grants = EpochGrants(self, self._records, self._announcer, self._epochs, self._in_sync)
        self._atomic = AtomicMigrations(
            self, self._slots, self._roles, self._records, grants, self._manual_status
        )

    def _build_autopilot(self) -> None:
        participant = Participant(self, self._roles, self._manual, self._manual_status, self._in_sync)
        self.autopilot = Autopilot(
            self, self._records, participant, self._membership.drop_removed, self.discovery
        )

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
            self._manual,
            self._election,
            self._in_sync,
            self._spare,
            self._publishing,
            self._capabilities,
        )
        self._ticks = tuple(component.tick for component in timed_components)
        updated_components = (self._health, self._grants, self._atomic, self.autopilot)
        self._deadlines = tuple(each.deadline_ms for each in (*timed_components, *updated_components))

    def _restore(self, loaded: nodes_format.SavedView) -> None:
        self.current_epoch = loaded.current_epoch
        self.last_vote_epoch = loaded.last_vote_epoch
        self.migrating.update(loaded.migrating)
        self.importing.update(loaded.importing)
        self.me.incarnation = self.saved_incarnation = loaded.incarnation
        self.sync_records.update(loaded.sync_records)
        self.last_in_sync = loaded.last_in_sync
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
            self._records.became_voter()
        self._anti_entropy.was_away()
        self._capabilities.ask_all()

    # Inputs

    def receive(self, now_ms: int, source: Address, message: bus.Message) -> None:
        """Handles a cluster bus message. From a node that is not a member, only the messages of discovery
        and of the CLUSTER MEET handshake are accepted.
        """
        self._begin(now_ms)
        self.messages_received[message.kind] = self.messages_received.get(message.kind, 0) + 1
        if self.discovery.receive(source, message):
            pass
        elif isinstance(message, bus.Meet):
            self._membership.receive_meet(source, message)
        elif isinstance(message, bus.Welcome):
            self._membership.receive_welcome(source, message)
        elif (peer := self._membership.sender_of(message)) is not None:
            self.sees_epoch(message.epoch)
            if isinstance(message, bus.AddressHint):
                self._addresses.receive(source, message)
            self.came_by_link = source.by_link
            self._receive_from(peer, message)
            if source.host != peer.host:
                self._addresses.observed_at(peer, source.host)
        self._settle()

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
            case bus.VoteRequest():
                self._election.receive_request(peer, message)
            case bus.Vote():
                self._election.receive_vote(peer, message)
                self._in_sync.receive_vote(peer, message)
            case bus.InSync():
                self._records.receive(peer, message)
            case bus.InSyncAck():
                self._in_sync.receive_ack(peer, message)
            case bus.RestartedWithoutData():
                self._restart.receive_take_over_request(peer)
            case bus.RestartedWithoutDataAck():
                self._restart.receive_answer(peer, message)
            case bus.VoteRefused():
                self._election.receive_refusal(peer, message)
                self._in_sync.receive_refusal(message)
            case bus.ElectionEnded():
                self._records.withdraw(peer, message)
            case bus.Update():
                self._merge(message.claim, peer)
            case bus.ViewRequest():
                self._anti_entropy.receive_request(peer, message)
            case bus.View():
                self._anti_entropy.receive_view(peer, message)
            case bus.TakeOverRequest():
                self._manual.receive_take_over_request(peer)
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

    def execute(self, now_ms: int, command: AdminCommand) -> str:
        """Runs a CLUSTER subcommand or status report, and returns "OK", or the reply of CLUSTER BUMPEPOCH.

        Raises CommandRefused if the command is rejected.
        """
        self._begin(now_ms)
        try:
            if self.own_migrations:
                admission.check_command(self, command)
            return self._execute(command)
        finally:
            self._settle()

    def _execute(self, command: AdminCommand) -> str:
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
                self._atomic.inherit_replicated()
                self._restart.data_loaded(command.data)
                self._roles.set_loading(command.data.content is not Content.KEYS)
            case ReplicaReported():
                self._restart.replica_reported(command)
            case FailoverCommand(mode="TAKEOVER") if self.is_comparing_data and not self.me.is_replica:
                self._restart.keep_loaded_data()
            case FailoverCommand():
                self._manual.start(command.mode)
            case HandOver():
                self._manual.hand_over(command)
            case BumpEpoch():
                return self._epochs.bump()
            case SetConfigEpoch():
                self._epochs.assign(command.epoch)
            case SaveConfig():
                self.save(durable=True)
            case ProposeInSync():
                self._in_sync.propose(command.members)
            case HostnameResolved():
                self._addresses.hostname_resolved(command.node_id, command.hosts)
            case SeedResolved() | DataSetAside():
                self.discovery.execute(command)
            case Publish():
                self._publishing.publish(command)
            case _ if isinstance(command, AutopilotCommand):
                self.autopilot.execute(command)
            case _:
                self._execute_slot_command(command)
        return "OK"

    def _execute_slot_command(self, command: AdminCommand) -> None:
        match command:
            case AddSlots():
                self._slots.add(command.slots)
            case DelSlots():
                self._slots.delete(command.slots)
            case FlushSlots():
                self._slots.flush()
            case SetSlotMigrating():
                self._migration.migrating(command)
            case SetSlotImporting():
                self._migration.importing(command)
            case SetSlotStable():
                self._migration.stable(command)
            case SetSlotNode():
                self._migration.node(command)
            case KeysLoaded() if not (self.retired_id or self.autopilot_saved.is_released):
                self._atomic.trim_outdated(command.slots)
                self._migration.keys_loaded(command)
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

    def _reset(self, command: Reset) -> None:
        was_replica = self.me.is_replica
        self._membership.reset(command)
        self._atomic.reset(was_replica=was_replica)
        self.discovery.reset()
        self.autopilot.reset()

    def tick(self, now_ms: int) -> None:
        """Runs all timers that are due, such as those for probes, gossip retransmissions and elections."""
        self._begin(now_ms)
        for tick in self._ticks:
            tick()
        self._leave_replica_chain()
        self._settle()

    def deadline_ms(self) -> int:
        """Returns the time at which tick() must be called next."""
        if self._deadline_ms is None:
            # Never return a time in the past, or the same delay would count as lateness twice.
            self._deadline_ms = max(self._next_deadline_ms(), self.now_ms)
            self.lease_ends_ms = self._deadline_ms + self.settings.node_timeout_ms
        return self._deadline_ms

    @property
    def is_settled(self) -> bool:
        """Whether the server has nothing to do for the state machine: no I/O is pending, and the last result
        of deadline_ms() still holds.
        """
        return self._deadline_ms is not None and not self.effects and not self.unsent_publications

    def take_effects(self) -> list[Effect]:
        """Removes and returns the pending effects: the messages to send, files to write and other actions
        that the server must carry out, in order.
        """
        due_ms = self._publishing.flush()
        if due_ms is not None and self._deadline_ms is not None:
            self._deadline_ms = min(self._deadline_ms, due_ms)
        effects, self.effects = self.effects, []
        self._effects_seen = 0
        self._persist_at = None
        return effects

    def settings_changed(self, now_ms: int) -> None:
        """Applies settings changed by CONFIG SET, and announces those that other nodes need to know."""
        self._begin(now_ms)
        me, settings, before = self.me, self.settings, self.me.member_fact()
        me.host = settings.announce_ip or me.host
        if settings.announce_port or settings.announce_tls_port:
            me.port, me.tls_port = settings.announce_port, settings.announce_tls_port
        me.bus_port = settings.announce_bus_port or me.bus_port
        me.hostname = settings.announce_hostname
        me.no_failover = settings.replica_no_failover
        if me.client_endpoint != settings.client_endpoint:
            me.client_endpoint = settings.client_endpoint
            # An incarnation above the saved bound makes every member repeat its capability query.
            self._announcer.member(above=self.saved_incarnation)
        elif before != me.member_fact():
            self._announcer.member()
        self._roles.emit_role()
        self.discovery.settings_changed()
        self._settle()

    # Before and after each input

    def _begin(self, now_ms: int) -> None:
        """Advances the clock before a message, command or timer is handled, and checks whether this node
        stalled.

        After a short stall the probe timeouts restart. After one longer than the node timeout, a primary
        stops serving until a majority confirms that it was not replaced.
        """
        self.inputs += 1
        late_ms = now_ms - self.deadline_ms() if now_ms > self.now_ms else 0
        self.now_ms = max(now_ms, self.now_ms)
        self.came_by_link = False
        timeout_ms = self.settings.node_timeout_ms
        self._round_trip.woke(now_ms, late_ms)
        if late_ms > max(LATE_MIN_MS, timeout_ms // 10):
            self._prober.restart_waiting()
        if late_ms > timeout_ms:
            self.trace(
                "warning", f"This node was stalled for {late_ms} ms. Checking the cluster for changes."
            )
            self._health.lose_lease(self._prober.next_number)
            self._prober.probe_all(self.primaries)
            self._anti_entropy.was_away()
        self._deadline_ms = None

    def _settle(self) -> None:
        """Finishes handling a message, command or timer: recomputes the cluster state, sends queued gossip,
        and requests a write of nodes.conf if one is due.
        """
        self.autopilot.update()
        self._slot_failover.update()
        self._grants.settle_collision()
        self._slot_claims.update()
        self._atomic.update()
        self._health.update()
        self._gossip.flush()
        if self.save_now or (self.save_due_ms is not None and self.now_ms >= self.save_due_ms):
            self._persist()
        self._effects_seen = len(self.effects)

    def _persist(self) -> None:
        """Queues a write of nodes.conf ahead of the messages that the current message, command or timer
        produced.

        A vote, epoch or incarnation number is therefore on disk before any other node learns of it. Several
        changes in one batch of output share one write, because the text is rendered only when it is written.
        """
        durable = self.save_durable
        self.save_now = self.save_durable = False
        self.save_due_ms = None
        if self._persist_at is None:
            self._persist_at = self._effects_seen
            self.effects.insert(self._persist_at, Persist(partial(nodes_format.saved_text, self), durable))
        elif durable:
            self.effects[self._persist_at] = Persist(partial(nodes_format.saved_text, self), durable)

    def _next_deadline_ms(self) -> int:
        deadlines = [due_ms for deadline_ms in self._deadlines if (due_ms := deadline_ms()) is not None]
        if self.save_due_ms is not None:
            deadlines.append(self.save_due_ms)
        return min(deadlines)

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

    def _member_changed(self, peer: Peer) -> None:
        """Rechecks a member's supported features and clears any suspicion of it, after it has joined or
        announced a higher SWIM incarnation number.
        """
        self._capabilities.member_changed(peer)
        self._suspicion.came_back(peer)

    def _receive_probe(self, peer: Peer, message: bus.Probe) -> None:
        successor = self._records.slotless_successor(peer)
        stale = peer.stale() or successor is not None or self._election.voted_to_replace(peer)
        if peer.stale():
            self._send_current_owners(peer)
        if successor is not None:
            self.send(peer, bus.Update(self.me.node_id, self.current_epoch, successor.claim_fact()))
        if not stale:
            peer.confirmed_ms = self.now_ms
        if message.accused:
            self._suspicion.answer_accuser(peer, message.accused)
        doubted = self._records.doubts_primary_of(peer) if peer.is_replica else self._records.doubted()
        self._prober.receive_probe(peer, message, stale=stale, doubted=doubted)
        self._capabilities.probed_by(peer, message)
        self._compare(peer, message.view)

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
        self._health.answered(peer.node_id, message.number, message.stale)
        self._election.note_doubts(peer, message.doubted)
        self._capabilities.heard_from(peer)
        if message.accused:
            self._suspicion.answer_accuser(peer, message.accused)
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

    def _alive(self, peer: Peer) -> None:
        self._suspicion.is_alive(peer)

    def _confirmed(self, peer: Peer, sent_ms: int, doubted: tuple[str, ...]) -> None:
        self._in_sync.probe_confirmed(peer, sent_ms, doubted)

    def _doubted(self, peer: Peer) -> None:
        self._suspicion.doubt(peer)

    def _still_silent(self, peer: Peer) -> None:
        self._addresses.try_other_addresses(peer)

    def _probed_suspect(self, peer: Peer) -> None:
        self._suspicion.send_member_fact(peer)
        self._addresses.try_other_addresses(peer)

    def _forgotten(self, node_id: str) -> None:
        self._addresses.forget(node_id)
        self._prober.forget(node_id)
        self._suspicion.forget(node_id)
        self._publishing.forget(node_id)
        self._capabilities.forget(node_id)

    def _abandon_failover(self) -> None:
        self._election.abandon()
        self._manual.abandon()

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

    def _leave_replica_chain(self) -> None:
        """If our primary has itself become a replica, starts replicating from its primary instead."""
        primary = self.primary()
        if primary is not None and primary.is_replica and primary.primary_id != self.me.node_id:
            above = self.peers.get(primary.primary_id or "")
            if above is not None and not above.is_replica:
                self.trace("notice", "I'm a sub-replica! Reconfiguring myself from my grandmaster.")
                self._roles.replicate(above)

    def _update_replication_status(self, command: ReplicationStatus) -> None:
        self.offset = self.me.replication_offset = command.offset
        silent_ms = self.now_ms - command.fresh_ms if command.fresh_ms else 0
        self.data_age_ms = silent_ms - command.ping_period_ms
        self.syncing = command.syncing or command.void
        self.synced = (self.synced or command.link_up) and not command.void
        self.primary_is_comparing = command.primary_is_comparing
        self.status_number += 1
        self.diverged, self.has_keys = command.diverged, command.has_keys
        # A founding cluster has no data to lack, and is spared a rumor from each of its replicas.
        if (command.link_up or command.void or command.diverged) and not self.is_founding:
            self._roles.set_loading(command.void or command.diverged)

    def slot_marks(self) -> dict[int, SlotMark]:
        """Returns the migrating and importing slots that this primary must replicate to its replicas."""
        return self._slot_failover.marks()

    @property
    def was_drained(self) -> bool:
        """Whether this node is a replica only because a reshard took its last slots."""
        return self.me.is_replica and self.me.primary_id == self._slots.drained_to

    def was_taken_back(self, slot: int) -> bool:
        """Returns whether this node imported the slot and the source shard has since won it back."""
        return self._slots.taken_back(1 << slot)

    @property
    def open_rumors(self) -> int:
        """The number of rumors that this node has yet to send or is awaiting acks for."""
        return self._gossip.open_rumors

    @property
    def round_trip_ms(self) -> float:
        """The smoothed round-trip time to other members, or 0 before the first sample."""
        return self._round_trip.smoothed_ms

    @property
    def agreed_in_sync(self) -> tuple[str, ...] | None:
        """The ids of this primary's in-sync replicas (those with every acknowledged write), as stored by a
        majority of primaries. It is None until a majority has stored a list.
        """
        return self._in_sync.agreed

    @property
    def proposed_in_sync(self) -> tuple[str, ...] | None:
        """The ids of the replicas that this primary last asked the other primaries to store as in sync
        (having every acknowledged write). It equals `agreed_in_sync` once a majority has done so.
        """
        return self._in_sync.proposed

    @property
    def is_failing_over(self) -> bool:
        """Whether this node takes part in a manual failover, as the primary or as the replica."""
        return self._manual_status.is_pending

    @property
    def has_in_sync_record(self) -> bool:
        """Whether this node is a primary for which a list of in-sync replicas is stored (cluster-write-acks).
        Only those replicas may replace it.
        """
        record = self._records.about(self.me)
        return not self.me.is_replica and record is not None and bool(record.members)

    def leased_until_ms(self) -> int:
        """Returns the time until which this primary may serve reads, because no replica can have replaced it
        and acknowledged a write before then.
        """
        return self._in_sync.leased_until_ms()

    @property
    def loaded_data(self) -> DataReport | None:
        """The replication position of the data that this primary loaded at startup, or None once it no longer
        needs to check whether a replica has newer data.
        """
        return self._restart.loaded

    def failure_reports(self, node_id: str) -> int:
        """Returns the number of other primaries that currently report a member as failing."""
        return self._suspicion.failure_reports(node_id)

    def fail_voters(self, node_id: str) -> list[str]:
        """Returns the ids of the primaries whose failure reports made a member FAIL. The list is empty if
        nodes have joined or left since.
        """
        return self._suspicion.voters_of(self.peers[node_id])
