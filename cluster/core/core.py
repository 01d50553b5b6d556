"""The entry point of the cluster state machine. It takes inputs with the current time and returns *effects*:
I/O for the server to perform, such as sending a message or saving nodes.conf.

After each input (receive, execute or tick), the server carries out take_effects() in order and sets its timer
to deadline_ms(). The state machine is deterministic: the same inputs at the same times, with the same random
seed, produce the same effects.

A node that was suspended (SIGSTOP, a paused VM, a slow command) must not serve from an outdated view. The
server therefore calls tick() before it serves a client at any time after `stalls_at_ms`.
"""

from __future__ import annotations

import random
from functools import partial

from starling.cluster.core import nodes_format, unsharded
from starling.cluster.core.admin_commands import (
    AdminCommand,
)
from starling.cluster.core.data.slot_marks import SlotMark
from starling.cluster.core.dispatch import Dispatch
from starling.cluster.core.effects import Address, ClusterEvent, Effect, Persist
from starling.cluster.core.failover.obstacles import Obstacle
from starling.cluster.core.migration.atomic import admission
from starling.cluster.core.peers import Peer, make_node_id
from starling.cluster.core.settings import Settings
from starling.cluster.core.state.member_list import SharedView
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES
from starling.protocol.position import DataReport

__all__ = ["Core", "Settings"]

LATE_MIN_MS = 100


class Core(Dispatch):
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
            unsharded.check_saved(settings, loaded)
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
        me.standalone_ports = settings.standalone_ports
        me.no_failover, me.priority = settings.replica_no_failover, settings.replica_priority
        self._open(settings, rng, now_ms, me)
        self.emit(ClusterEvent("debug", f"Node {me.node_id} has started", "started", me.node_id))
        unsharded.warn_of_few_voters(self)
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
        self.stalls_at_ms = now_ms + settings.node_timeout_ms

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

    def execute(self, now_ms: int, command: AdminCommand) -> str:
        """Runs a subcommand or report, and returns "OK" or BUMPEPOCH's reply. Raises CommandRefused."""
        self._begin(now_ms)
        try:
            if self.own_migrations:
                admission.check_command(self, command)
            return self._execute(command)
        finally:
            self._settle()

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
            self.stalls_at_ms = self._deadline_ms + self.settings.node_timeout_ms
        return self._deadline_ms

    @property
    def is_settled(self) -> bool:
        """Whether no I/O is pending and the last result of deadline_ms() still holds."""
        return self._deadline_ms is not None and not self.effects and not self.unsent_publications

    def take_effects(self) -> list[Effect]:
        """Removes and returns the pending effects, which the server must carry out in order."""
        due_ms = self._publishing.flush(self.published_after)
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
        me.no_failover, me.priority = settings.replica_no_failover, settings.replica_priority
        if (me.client_endpoint, me.standalone_ports) != (settings.client_endpoint, settings.standalone_ports):
            me.client_endpoint, me.standalone_ports = settings.client_endpoint, settings.standalone_ports
            # An incarnation above the saved bound makes every member repeat its capability query.
            self._announcer.member(above=self.saved_incarnation)
        elif before != me.member_fact():
            self._announcer.member()
        self._roles.emit_role()
        self._prober.announce_health(self.autopilot.coordinator_id)
        self.discovery.settings_changed()
        self._settle()

    def replace_relay_key(self, now_ms: int, key: bytes) -> None:
        """Sets a new relay key, and makes the members ask for it."""
        self._begin(now_ms)
        self.settings.relay_key = key
        self._announcer.member(above=self.saved_incarnation)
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
        if late_ms > timeout_ms or (late_ms > 0 and self._candidate.may_be_overtaken(late_ms)):
            self.trace(
                "warning", f"This node was stalled for {late_ms} ms. Checking the cluster for changes."
            )
            self._health.stalled(self._prober.next_number)
            self._prober.probe_all(self.voters.peers)
            self._anti_entropy.was_away()
            self.shared.catch_up.was_away()
        self._deadline_ms = None

    def _settle(self) -> None:
        """Ends an event: updates the cluster state, sends queued gossip and saves nodes.conf if due."""
        while self.to_myself:
            self._receive_from(self.me, self.to_myself.popleft())
        self.autopilot.update()
        self._slot_failover.update()
        self._grants.settle_collision()
        self._slot_claims.update()
        self._atomic.update()
        self._capabilities.update()
        self.shared.update()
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

    def _leave_replica_chain(self) -> None:
        """If our primary has itself become a replica, starts replicating from its primary instead."""
        primary = self.primary()
        if primary is not None and primary.is_replica and primary.primary_id != self.me.node_id:
            above = self.peers.get(primary.primary_id or "")
            if above is not None and not above.is_replica:
                self.trace("notice", "I'm a sub-replica! Reconfiguring myself from my grandmaster.")
                self._roles.replicate(above)

    # Queries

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
    def electable_predecessor(self) -> str:
        """The id of the primary that this node has just replaced, if it has all of this node's data."""
        return self._in_sync.electable_predecessor()

    @property
    def is_failing_over(self) -> bool:
        """Whether this node takes part in a manual failover, as the primary or as the replica."""
        return self._manual_status.is_pending

    @property
    def has_in_sync_record(self) -> bool:
        """Whether this primary has a stored list of in-sync replicas, which alone may replace it."""
        record = self._records.about(self.me)
        return not self.me.is_replica and record is not None and bool(record.members)

    @property
    def failover_obstacle(self) -> Obstacle | None:
        """Why this node cannot bring its shard back without an operator, or None."""
        if self.me.is_replica:
            return self._candidate.obstacle()
        is_stuck = self.is_comparing_data and self._restart.needs_operator
        return Obstacle.WAITING_FOR_REPLICA if is_stuck else None

    def read_lease_ends_ms(self) -> int:
        """Returns until when this primary may serve reads, as no successor can have acknowledged a write."""
        return self._read_lease.ends_ms()

    def predecessor_lease_ends_ms(self) -> int:
        """Returns until when this new primary must wait for its predecessor's replica lease."""
        return self.promises.replica_lease_ends_ms()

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
        """Returns the ids of the primaries that made a member FAIL, or none if the members have changed."""
        return self._suspicion.voters_of(self.peers[node_id])
