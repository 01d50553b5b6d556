"""The entry point of the cluster state machine. It takes inputs with the current time and returns *effects*:
I/O for the server to perform, such as sending a message or saving nodes.conf.

After each input (receive, execute or tick), the server carries out take_effects() in order and sets its timer
to deadline_ms(). The state machine is deterministic: the same inputs at the same times, with the same random
seed, produce the same effects.

A node that was suspended (SIGSTOP, a paused VM, a slow command) must not serve from an outdated view. The
server therefore calls tick() before it serves a client at any time after `stalls_at_ms`.
"""

from __future__ import annotations

# Many modules name the class Core, which only a cluster node builds.
__lazy_modules__ = [
    "starling.cluster.core",
    "starling.cluster.core.command_dispatch",
    "starling.cluster.core.components",
    "starling.cluster.core.failover.elections.obstacles",
    "starling.cluster.core.membership.probe",
    "starling.cluster.core.message_dispatch",
    "starling.cluster.core.queries",
    "starling.cluster.core.state.state",
]

import random
from collections.abc import Set
from dataclasses import replace
from functools import partial

from starling.cluster.core import nodes_format
from starling.cluster.core.admin_commands import (
    AdminCommand,
)
from starling.cluster.core.command_dispatch import CommandDispatch
from starling.cluster.core.components import Components
from starling.cluster.core.data.count import Count
from starling.cluster.core.data.slot_marks import SlotMark
from starling.cluster.core.effects import Address, ClusterEvent, Effect
from starling.cluster.core.failover.elections.obstacles import Obstacle, data_obstacle
from starling.cluster.core.membership.probe import stall_ms
from starling.cluster.core.message_dispatch import MessageDispatch
from starling.cluster.core.peers import Peer, make_node_id
from starling.cluster.core.queries import Queries
from starling.cluster.core.server_reports import ReplicationStatus
from starling.cluster.core.settings import Settings
from starling.cluster.core.slots.routing import Router
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.member_list import SharedView
from starling.cluster.core.state.state import State
from starling.protocol.data_state import DataStatus
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.autopilot_state import VOTERS_MIN
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES, ONE_DATABASE
from starling.protocol.position import DataReport

__all__ = ["Core", "Settings"]


class Core:
    """One node's cluster state machine: its view of the cluster, and the protocols that maintain that view.

    The server may read the parts of the state (state/), and changes them through inputs. What requests need
    most is also an attribute here. `serving` has a 1 for each slot whose requests need no redirection check.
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
        data: DataStatus | None = None,
    ) -> None:
        """Creates a new node, or restores one from `saved`, the text of its nodes.conf.

        Raises CorruptNodesConf if that text is invalid or truncated. `host` may be "" until another node
        tells us our address. `data` is shared with the server's replication.
        """
        loaded = nodes_format.parse(saved) if saved is not None else None
        if loaded is not None:
            me = replace(loaded.me, incarnation=loaded.incarnation, is_loading=loaded.me.is_replica)
        else:
            me = Peer(make_node_id(rng), host, port, bus_port)
        me = replace(
            me, host=host or me.host, port=port, bus_port=bus_port, tls_port=settings.announce_tls_port,
            hostname=settings.announce_hostname, client_endpoint=settings.client_endpoint,
            standalone_ports=settings.standalone_ports, no_failover=settings.replica_no_failover,
            priority=settings.replica_priority, suspected=False, failed=False, no_address=False,
            reachable=True, capabilities=ALL_CAPABILITIES | ONE_DATABASE * (settings.databases == 1),
        )  # fmt: skip
        self._open(State(Environment(settings, rng, now_ms), me, SharedView(), data or DataStatus()))
        self.outbox.emit(ClusterEvent("debug", f"Node {me.node_id} has started", "started", me.node_id))
        if 0 < settings.shape.size < VOTERS_MIN:
            self.outbox.trace(
                "warning",
                f"WARNING cluster-replicas {settings.replicas} gives fewer than {VOTERS_MIN} voters, so this "
                "cluster cannot replace a primary that fails",
            )
        if loaded is not None:
            self._components.restore(loaded)
        else:
            self._components.roles.begin()
        self._components.announcer.claim()
        self._settle()

    @classmethod
    def formed(cls, settings: Settings, rng: random.Random, now_ms: int, me: Peer, base: SharedView) -> Core:
        """Creates a running member of an already formed cluster whose view is `base`, for simulations."""
        core = cls.__new__(cls)
        core._open(State(Environment(settings, rng, now_ms), me, base, DataStatus()))
        core._components.roles.begin()
        core._components.slots.begin(base)
        core._settle()
        return core

    def _open(self, state: State) -> None:
        self.state, self._env = state, state.env
        self.outbox, self.members, self.voters = state.outbox, state.members, state.voters
        self.slot_map, self.epochs, self.votes = state.slot_map, state.epochs, state.votes
        self.promises, self.local_copy, self.management = state.promises, state.local_copy, state.management
        self.archiving = state.archiving
        self.settings, self.me, self.peers = state.env.settings, state.members.me, state.members.peers
        self.identity, self.member_keys = state.identity, state.member_keys
        self.owners = state.slot_map.owners
        self.serving = state.slot_map.serving
        self.reading = state.slot_map.reading
        self.migrating, self.importing = state.slot_map.migrating, state.slot_map.importing
        self.queries = Queries(state.env, state.members, state.voters, state.slot_map, state.local_copy)
        self.route = Router(state.env, state.members, state.slot_map, state.identity).route
        self._components = components = Components(state)
        self._messages = MessageDispatch(
            state.outbox, state.members, state.slot_map, state.epochs, state.promises, state.local_copy,
            state.identity, state.archiving, components,
        )  # fmt: skip
        self._commands = CommandDispatch(
            state.env, state.outbox, state.members, state.voters, state.slot_map, state.local_copy,
            state.management, state.identity, state.archiving, components,
        )  # fmt: skip
        self._render = partial(nodes_format.saved_text, state)
        self.discovery = components.discovery
        self.autopilot = components.autopilot
        self.shared = components.shared
        self.stats, self.rumor_trace = components.stats, components.rumor_trace
        self.messages_received: dict[str, int] = {}
        self.unsent_publications = components.publishing.unsent
        """The queue to which PUBLISH and SPUBLISH append (channel, message, is sharded)."""
        self.publication_losses = components.publishing.losses
        self.publication_bytes = components.publishing.size_bytes
        self.published_after = "", 0
        """In an unsharded cluster, the replication ID and offset of the writes before those messages."""
        self.inputs = Count()
        """Counts the messages, commands and timer ticks handled. The cluster view changes only with one."""
        self._deadline_ms: int | None = None
        self._steady_until_ms = 0
        """While this node is steady (steady.py), the first deadline that does not depend on probes."""
        self.stalls_at_ms = state.env.now_ms + state.env.settings.node_timeout_ms

    # Inputs

    def receive(self, now_ms: int, source: Address, message: bus.Message) -> None:
        """Handles a cluster bus message. From a node that is not a member, only the messages of discovery
        and of the CLUSTER MEET handshake are accepted.
        """
        steady_until_ms = self._begin(now_ms)
        is_routine = now_ms < steady_until_ms and self._components.steady.is_routine(source, message)
        self.messages_received[message.kind] = self.messages_received.get(message.kind, 0) + 1
        self._messages.receive(source, message)
        if is_routine:
            self._steady_until_ms = steady_until_ms
            self.outbox.end_input(self._render)
        else:
            self._settle()

    def execute(self, now_ms: int, command: AdminCommand) -> str:
        """Runs a subcommand or report, and returns "OK" or BUMPEPOCH's reply. Raises CommandRefused."""
        self._begin(now_ms)
        try:
            return self._commands.execute(command)
        finally:
            self._settle()

    def tick(self, now_ms: int, status: ReplicationStatus | None = None) -> None:
        """Runs all timers that are due, such as those for probes, gossip retransmissions and elections. The
        `status` is applied first, because candidates are ranked by it.
        """
        steady_until_ms, components = self._begin(now_ms), self._components
        if status is not None:
            self._commands.execute(status)
            if now_ms >= steady_until_ms:
                self._settle()
        is_routine = now_ms < steady_until_ms and components.steady.is_routine_tick(now_ms, status)
        if is_routine and components.tick_probes(now_ms):
            self._steady_until_ms = steady_until_ms
            self.outbox.end_input(self._render)
            return
        components.steady.note_full_tick(now_ms, status)
        components.tick()
        self._settle()

    def deadline_ms(self) -> int:
        """Returns the time at which tick() must be called next."""
        if self._deadline_ms is None:
            # Never return a time in the past, or the same delay would count as lateness twice.
            self._deadline_ms = max(self._next_deadline_ms(), self._env.now_ms)
            self.stalls_at_ms = self._deadline_ms + self.settings.node_timeout_ms
        return self._deadline_ms

    @property
    def is_settled(self) -> bool:
        """Whether no I/O is pending and the last result of deadline_ms() still holds."""
        return self._deadline_ms is not None and not self.outbox.effects and not self.unsent_publications

    @property
    def is_steady(self) -> bool:
        """Whether the cluster is healthy, and this node has only periodic work (steady.py)."""
        return self._steady_until_ms > 0

    def take_effects(self) -> list[Effect]:
        """Removes and returns the pending effects, which the server must carry out in order."""
        due_ms = self._components.publishing.flush(self.published_after) if self.unsent_publications else None
        if due_ms is not None:
            self._steady_until_ms = 0
            if self._deadline_ms is not None:
                self._deadline_ms = min(self._deadline_ms, due_ms)
        return self.outbox.take()

    def settings_changed(self, now_ms: int) -> None:
        """Applies settings changed by CONFIG SET, and announces those that other nodes need to know."""
        self._begin(now_ms)
        self._components.announcer.settings_changed()
        self._components.roles.emit_role()
        self._components.prober.announce_health(
            self.autopilot.coordinator_id, to_all=self.management.spread.has_whole
        )
        self.discovery.settings_changed()
        self._settle()

    def replace_relay_key(self, now_ms: int, key: bytes) -> None:
        self.settings.relay_key = key
        self.announce_keys(now_ms)

    def announce_keys(self, now_ms: int) -> None:
        """Makes the members ask for this node's relay key and join keys."""
        self._begin(now_ms)
        self._components.announcer.member(above=self.members.saved_incarnation)
        self._settle()

    def set_old_members(self, now_ms: int, *, has_any: bool) -> None:
        self._begin(now_ms)
        self.member_keys.set_old_members(has_any=has_any)
        self._settle()

    def update_member_keys(self, now_ms: int, keys: dict[str, bytes], removed_ids: list[str]) -> None:
        self._begin(now_ms)
        self.member_keys.update(keys, removed_ids)
        self._settle()

    def note_refusal(self, now_ms: int, obstacle: str) -> None:
        """Notes that the bus has refused a peer or was refused, which explains why a node has not joined."""
        self._components.membership.refusals.note(now_ms, obstacle)

    # Before and after each input

    def _begin(self, now_ms: int) -> int:
        """Advances the clock before a message, command or timer is handled, and checks whether this node
        stalled. Returns until when it would have been steady without this input.

        After a short stall probes get a little longer. After one longer than the node timeout, a primary
        stops serving until a majority confirms that it was not replaced.
        """
        self.inputs.value += 1
        late_ms = now_ms - self.deadline_ms() if now_ms > self._env.now_ms else 0
        self._env.advance(now_ms)
        self.outbox.answer_by_link(by_link=False)
        timeout_ms = self.settings.node_timeout_ms
        self._components.round_trip.woke(now_ms, late_ms)
        if late_ms > 0 and late_ms > stall_ms(timeout_ms):
            self._components.prober.stalled(late_ms)
        if late_ms > timeout_ms or (late_ms > 0 and self._components.candidate.may_be_overtaken(late_ms)):
            self.outbox.trace(
                "warning", f"This node was stalled for {late_ms} ms. Checking the cluster for changes."
            )
            self._components.health.stalled(self._components.prober.next_number)
            self._components.prober.probe_all(self.voters.peers)
            self._components.anti_entropy.was_away()
            self.shared.catch_up.was_away()
            self._steady_until_ms = 0
        steady_until_ms, self._steady_until_ms, self._deadline_ms = self._steady_until_ms, 0, None
        return steady_until_ms

    def _settle(self) -> None:
        """Ends an event: updates the cluster state, sends queued gossip and saves nodes.conf if due."""
        while self.outbox.to_myself:
            self._messages.receive_from(self.me, self.outbox.next_to_myself())
        self._components.update()
        self.outbox.end_input(self._render)

    def _next_deadline_ms(self) -> int:
        if self._steady_until_ms:
            due_ms = self._components.probe_deadline_ms(self._steady_until_ms)
        else:
            due_ms, self._steady_until_ms = self._components.deadline_ms()
        return due_ms if self.outbox.save_due_ms is None else min(due_ms, self.outbox.save_due_ms)

    # Queries

    @property
    def now_ms(self) -> int:
        return self._env.now_ms

    @property
    def current_epoch(self) -> int:
        return self.epochs.current

    @property
    def is_ok(self) -> bool:
        return self.slot_map.is_ok

    def slot_marks(self) -> dict[int, SlotMark]:
        """Returns the migrating and importing slots that this primary must replicate to its replicas."""
        return self._components.slot_failover.marks()

    @property
    def was_drained(self) -> bool:
        """Whether this node is a replica only because a reshard took its last slots."""
        return self.me.is_replica and self._components.slots.was_drained

    @property
    def may_hide_slots(self) -> bool:
        """Whether members may lack this node's latest slots, because a reshard shares its rumors."""
        return self._components.bursts.may_hide_slots

    def was_taken_back(self, slot: int) -> bool:
        """Returns whether this node imported the slot and the source shard has since won it back."""
        return self._components.slots.taken_back(1 << slot)

    @property
    def open_rumors(self) -> int:
        """The number of rumors that this node has yet to send or is awaiting acks for."""
        return self._components.gossip.open_rumors + self._components.bursts.is_held

    @property
    def round_trip_ms(self) -> float:
        """The smoothed round-trip time to other members, or 0 before the first sample."""
        return self._components.round_trip.smoothed_ms

    @property
    def agreed_in_sync(self) -> tuple[str, ...] | None:
        """The ids of this primary's in-sync replicas (those with every acknowledged write), as stored by a
        majority of primaries. It is None until a majority has stored a list.
        """
        return self._components.in_sync.agreed

    @property
    def proposed_in_sync(self) -> tuple[str, ...] | None:
        """The ids of the replicas that this primary last asked the other primaries to store as in sync
        (having every acknowledged write). It equals `agreed_in_sync` once a majority has done so.
        """
        return self._components.in_sync.proposed

    @property
    def upgrade_obstacle(self) -> str:
        """The refusal that has kept a node from all its members since it loaded a nodes.conf without keys."""
        return "" if self.member_keys.are_saved else self._components.membership.refusals.last_obstacle

    @property
    def databases_wait_for(self) -> list[Peer]:
        """The members because of which clients may use only database 0."""
        return self._components.database_switch.waits_for()

    @property
    def reelected_epoch(self) -> int:
        """The config epoch from this node's last re-election, or 0."""
        return self._components.reelection.won_epoch

    @property
    def is_failing_over(self) -> bool:
        """Whether this node takes part in a manual failover, as the primary or as the replica."""
        return self._components.manual_status.is_pending

    @property
    def has_in_sync_record(self) -> bool:
        """Whether this primary has a stored list of in-sync replicas, which alone may replace it."""
        if self.me.is_replica or not self.votes.records:
            return False
        record = self._components.records.about(self.me)
        return record is not None and bool(record.members)

    @property
    def failover_obstacle(self) -> Obstacle | None:
        """Why this node cannot bring its shard back without an operator, or None."""
        if self.me.is_replica:
            return self._components.candidate.obstacle()
        is_stuck = self.local_copy.is_comparing_data and self._components.restart.needs_operator
        return Obstacle.WAITING_FOR_REPLICA if is_stuck else None

    @property
    def succession_obstacle(self) -> Obstacle | None:
        """Why this replica would not stand for election if its primary failed now, or None."""
        if self.settings.replica_no_failover:
            return Obstacle.NO_FAILOVER
        return data_obstacle(self._env, self.members, self.local_copy)

    @property
    def indirect_ids(self) -> Set[str]:
        """The members that answer this node's probes only through other members."""
        return self._components.prober.indirect_ids

    def read_lease_ends_ms(self) -> int:
        """Returns until when this primary may serve reads, as no successor can have acknowledged a write."""
        return self._components.read_lease.ends_ms()

    def predecessor_lease_ends_ms(self) -> int:
        """Returns until when this new primary must wait for its predecessor's replica lease."""
        return self.promises.replica_lease_ends_ms()

    @property
    def loaded_data(self) -> DataReport | None:
        """The replication position of the data that this primary loaded at startup, or None once it no longer
        needs to check whether a replica has newer data.
        """
        return self._components.restart.loaded

    @property
    def is_loaded_data_forced(self) -> bool:
        """Whether CLUSTER FAILOVER TAKEOVER has made this restarted primary serve what it loaded."""
        return self._components.restart.is_overruled

    def failure_reports(self, node_id: str) -> int:
        """Returns the number of other primaries that currently report a member as failing."""
        return self._components.suspicion.failure_reports(node_id)

    def fail_voters(self, node_id: str) -> list[str]:
        """Returns the ids of the primaries that made a member FAIL, or none if the members have changed."""
        return self._components.suspicion.voters_of(self.peers[node_id])
