"""A small test cluster of cluster state machines (Core) that exchange messages on a virtual clock, without
sockets.

It simulates latency, packet loss, partitions, paused nodes, and crashes followed by a restart from
nodes.conf.
"""

from __future__ import annotations

import copy
import heapq
import random
from collections.abc import Callable
from dataclasses import dataclass, field

from starling.cluster.core.admin_commands import AddSlots, AdminCommand, Meet, Replicate, SetConfigEpoch
from starling.cluster.core.core import Core, Settings
from starling.cluster.core.effects import (
    Address,
    ClusterEvent,
    Effect,
    PauseWrites,
    Persist,
    RoleChanged,
    Send,
    ServingChanged,
    SlotsChanged,
    Trace,
)
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import ReplicationStatus
from starling.cluster.core.state.member_list import SharedView
from starling.protocol.gossip import slotset
from starling.protocol.gossip.codec import decode, encode
from starling.protocol.gossip.messages import Message


@dataclass(eq=False)
class CoreNode:
    """One node of the test cluster.

    `disk` is the text of its nodes.conf, and `offset` its simulated replication offset. A replica with `lags`
    set stops catching up with its primary.
    """

    name: str
    core: Core
    address: Address
    disk: str | None = None
    alive: bool = True
    paused: bool = False
    offset: int = 0
    lags: bool = False
    log: list[str] = field(default_factory=list)
    events: list[ClusterEvent] = field(default_factory=list)
    roles: list[RoleChanged] = field(default_factory=list)
    slots: list[SlotsChanged] = field(default_factory=list)
    pauses: list[PauseWrites] = field(default_factory=list)
    held: list[tuple[Address, Message]] = field(default_factory=list)


class Cluster:
    def __init__(
        self, seed: int = 1, *, node_timeout_ms: int = 1000, latency_ms: int = 1, loss: float = 0.0
    ) -> None:
        self.rng = random.Random(seed)
        self.node_timeout_ms = node_timeout_ms
        self.latency_ms = latency_ms
        self.loss = loss
        self.now_ms = 1_000_000
        self.nodes: dict[str, CoreNode] = {}
        self.by_address: dict[Address, CoreNode] = {}
        self.cut: Callable[[CoreNode, CoreNode], bool] = lambda source, target: False
        self.sent: list[tuple[int, str, str, Message]] = []
        self.trace: list[str] = []
        self._heap: list[tuple[int, int, Callable[[], None]]] = []
        self._number = 0

    # Creating nodes

    def add(
        self, name: str, *, host: str = "10.0.0.1", saved: str | None = None, **settings: object
    ) -> CoreNode:
        """Starts a new node, or restores one from the nodes.conf text in `saved`."""
        number = int(name.lstrip("n"))
        node_settings = Settings(node_timeout_ms=self.node_timeout_ms)
        for key, value in settings.items():
            setattr(node_settings, key, value)
        core = Core(
            node_settings,
            random.Random(self.rng.getrandbits(64)),
            self.now_ms,
            host=host,
            port=7000 + number,
            bus_port=17000 + number,
            saved=saved,
        )
        address = Address("10.0.0.1", 17000 + number)
        node = CoreNode(name, core, address, saved)
        self._take(node)
        return node

    def _take(self, node: CoreNode) -> None:
        self.nodes[node.name] = node
        self.by_address[node.address] = node
        self._after(node)
        self._status(node)

    def form(self, primaries: int, replicas: int = 0) -> None:
        """Forms a cluster as redis-cli does. The primaries are n1, n2, ..., and their replicas follow
        round-robin.
        """
        names = [f"n{number}" for number in range(1, primaries * (1 + replicas) + 1)]
        for epoch, name in enumerate(names, 1):
            self.add(name)
            self.execute(name, SetConfigEpoch(epoch))
        for index, name in enumerate(names[:primaries]):
            first, last = 16384 * index // primaries, 16384 * (index + 1) // primaries
            self.execute(name, AddSlots(tuple(range(first, last))))
        for name in names[1:]:
            self.meet(name, names[0])
        self.run_until(
            lambda: all(len(self.core(name).members.others) == len(names) - 1 for name in names), 5000
        )
        for index, name in enumerate(names[primaries:]):
            self.execute(name, Replicate(self.id(names[index % primaries]), 0))
        self.run_until(lambda: all(self.core(name).is_ok for name in names) and self.agree(), 10_000)
        self.run_until(lambda: all(self.core(name).replication.synced for name in names[primaries:]), 10_000)

    def load(self, primaries: int, replicas: int = 0) -> None:
        """Creates nodes that already know each other and their slots, which is much faster than joining them
        with CLUSTER MEET as form() does.
        """
        count = primaries * (1 + replicas)
        peers = [
            Peer(
                f"{self.rng.getrandbits(160):040x}", "10.0.0.1", 7000 + number, 17000 + number, reachable=True
            )
            for number in range(1, count + 1)
        ]
        for index, peer in enumerate(peers):
            peer.incarnation = peer.claim_version = 1
            if index < primaries:
                first, last = 16384 * index // primaries, 16384 * (index + 1) // primaries
                peer.claims = peer.owned = slotset.from_ranges([(first, last - 1)])
                peer.config_epoch = index + 1
            else:
                peer.is_replica, peer.primary_id = True, peers[index % primaries].node_id
        base = SharedView(peers, primaries)
        for number, peer in enumerate(peers, 1):
            settings = Settings(node_timeout_ms=self.node_timeout_ms)
            rng = random.Random(self.rng.getrandbits(64))
            core = Core.formed(settings, rng, self.now_ms + self.rng.randrange(1000), copy.copy(peer), base)
            self._take(CoreNode(f"n{number}", core, Address("10.0.0.1", 17000 + number)))

    # Commands and faults

    def core(self, name: str) -> Core:
        return self.nodes[name].core

    def id(self, name: str) -> str:
        return self.core(name).me.node_id

    def name_of(self, node_id: str | None) -> str:
        return next((node.name for node in self.nodes.values() if node.core.me.node_id == node_id), "?")

    def execute(self, name: str, command: AdminCommand) -> str:
        node = self.nodes[name]
        try:
            return node.core.execute(self.now_ms, command)
        finally:
            self._after(node)

    def meet(self, name: str, other: str) -> None:
        address = self.nodes[other].address
        self.execute(name, Meet(address.host, address.port - 10000, address.port))

    def kill(self, name: str) -> None:
        self.nodes[name].alive = False

    def restart(self, name: str) -> CoreNode:
        """Restarts a node from its saved nodes.conf."""
        old = self.nodes[name]
        old.alive = False
        node = self.add(name, saved=old.disk)
        node.offset, node.log = old.offset, old.log
        return node

    def stop(self, name: str) -> None:
        """Pauses a node like SIGSTOP. Incoming messages wait in its socket."""
        self.nodes[name].paused = True

    def resume(self, name: str) -> None:
        """Resumes a paused node, as SIGCONT does.

        The node handles its waiting messages first, and its overdue timer afterwards. This is the riskier
        order, because the node is more likely to act on an outdated view of the cluster.
        """
        node = self.nodes[name]
        node.paused = False
        for source, message in node.held:
            node.core.receive(self.now_ms, source, message)
            self._after(node)
        node.held.clear()
        node.core.tick(self.now_ms)
        self._after(node)

    def split(self, *sides: set[str]) -> None:
        """Partitions the network, so that each node reaches only the nodes on its own side."""
        side = {name: number for number, names in enumerate(sides) for name in names}
        self.cut = lambda source, target: side.get(source.name) != side.get(target.name)

    def heal(self) -> None:
        self.cut = lambda source, target: False

    # Time

    def run(self, duration_ms: int) -> None:
        end_ms = self.now_ms + duration_ms
        while self._heap and self._heap[0][0] <= end_ms:
            self._step()
        self.now_ms = end_ms

    def run_until(self, condition: Callable[[], bool], limit_ms: int) -> int:
        """Runs until the condition holds, and returns the elapsed milliseconds. Fails after `limit_ms`."""
        start_ms = self.now_ms
        while not condition():
            assert self._heap, "no events are left"
            assert self.now_ms - start_ms <= limit_ms, f"not within {limit_ms} ms"
            self._step()
        return self.now_ms - start_ms

    def _step(self) -> None:
        self.now_ms, _, action = heapq.heappop(self._heap)
        action()

    def _at(self, when_ms: int, action: Callable[[], None]) -> None:
        self._number += 1
        heapq.heappush(self._heap, (when_ms, self._number, action))

    # Effects and message delivery

    def _after(self, node: CoreNode) -> None:
        for effect in node.core.take_effects():
            self._apply_effect(node, effect)
        deadline_ms = node.core.deadline_ms()
        if deadline_ms is not None:
            self._at(max(deadline_ms, self.now_ms), lambda: self._timer(node))

    def _status(self, node: CoreNode) -> None:
        primary_id = node.core.me.primary_id
        primary = next((n for n in self.nodes.values() if n.core.me.node_id == primary_id), None)
        up = primary is not None and primary.alive and not primary.paused and not self.cut(primary, node)
        if up and primary is not None and node.offset < primary.offset and not node.lags:
            node.offset = primary.offset
        down_ms = 0 if up or primary_id is None else self.now_ms
        node.core.execute(self.now_ms, ReplicationStatus(node.offset, up, down_ms))

    def _timer(self, node: CoreNode) -> None:
        wanted_ms = node.core.deadline_ms()
        if node is not self.nodes.get(node.name) or not node.alive or node.paused:
            return
        if wanted_ms is None or wanted_ms > self.now_ms:
            return
        self._status(node)
        node.core.tick(self.now_ms)
        self._after(node)

    def _apply_effect(self, node: CoreNode, effect: Effect) -> None:
        match effect:
            case Send():
                self._send(node, effect)
            case Persist():
                node.disk = effect.text
            case Trace():
                node.log.append(effect.text)
                if isinstance(effect, ClusterEvent):
                    node.events.append(effect)
                if effect.level in ("notice", "warning"):
                    self.trace.append(f"{node.name} {effect.text}")
            case RoleChanged():
                node.roles.append(effect)
            case SlotsChanged():
                node.slots.append(effect)
            case PauseWrites():
                node.pauses.append(effect)
            case ServingChanged():
                pass

    def _send(self, node: CoreNode, effect: Send) -> None:
        target = self.by_address.get(effect.to)
        self.sent.append((self.now_ms, node.name, target.name if target else "?", effect.message))
        frame = encode(effect.message)
        reliable = effect.reliable or len(frame) > 1400
        if target is None or (not reliable and self.rng.random() < self.loss):
            return
        delay_ms = self.latency_ms + self.rng.randint(0, self.latency_ms)
        self._at(self.now_ms + delay_ms, lambda: self._deliver(node, target.name, decode(frame)))

    def _deliver(self, source: CoreNode, name: str, message: Message) -> None:
        target = self.nodes.get(name)
        if target is None or not target.alive or self.cut(source, target):
            return
        if target.paused:
            target.held.append((source.address, message))
            return
        target.core.receive(self.now_ms, source.address, message)
        self._after(target)

    # Queries

    def running(self) -> list[CoreNode]:
        return [node for node in self.nodes.values() if node.alive and not node.paused]

    def agree(self) -> bool:
        """Returns whether all running nodes agree on the members and the slot owners."""
        cores = [node.core for node in self.running()]
        views = [(core.members.view_hash, self.map(core)) for core in cores]
        return all(view == views[0] for view in views)

    def map(self, core: Core) -> list[tuple[str, list[tuple[int, int]]]]:
        """Returns each primary's id and slot ranges, as the node `core` sees them."""
        return [(peer.node_id, core.queries.slot_ranges(peer.node_id)) for peer in core.members.primaries]

    def owner(self, slot: int, seen_by: str) -> str:
        peer = self.core(seen_by).owners[slot]
        return self.name_of(peer.node_id if peer else None)

    def servers(self, slot: int) -> list[str]:
        """Returns the names of the running nodes that would serve this slot."""
        return [node.name for node in self.running() if node.core.serving[slot]]
