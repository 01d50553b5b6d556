"""Simulates a cluster by running only each node's `cluster.core`: the I/O-free state machine for gossip,
failover and slot ownership.

The simulator performs the I/O that each state machine requests, on a network, disks and clocks that can fail.
Time is virtual, and the same seed and the same calls always produce the same run.

A message's size is the length of its real encoding. Each node's nodes.conf is kept so that the node can be
restarted, except in clusters loaded with `KEEP_DISKS_MAX` nodes or more.
"""

from __future__ import annotations

import copy
import random
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from functools import partial

from starling.cluster.core.admin_commands import AddSlots, AdminCommand, Meet, Replicate, SetConfigEpoch
from starling.cluster.core.core import Core, Settings
from starling.cluster.core.effects import (
    Address,
    Deliver,
    Effect,
    MigrationsChanged,
    PauseWrites,
    Persist,
    Resolve,
    RoleChanged,
    Send,
    Trace,
)
from starling.cluster.core.nodes_format import saved_text
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import ConnectionRefused, HostnameResolved, ReplicationStatus
from starling.cluster.core.state.member_list import SharedView
from starling.protocol.data_state import DataEvent
from starling.protocol.gossip.autopilot_state import Shape
from starling.protocol.gossip.codec import DATAGRAM_BYTES_MAX, encoded_bytes
from starling.protocol.gossip.messages import Message
from starling.tools.sim.clock import BusyLoop
from starling.tools.sim.cores import formed
from starling.tools.sim.cores.autopilot import AutopilotServers
from starling.tools.sim.cores.migrations import MigrationServers
from starling.tools.sim.cores.network import LinkConditions
from starling.tools.sim.cores.nodes import CoreNodes, SimNode

KEEP_DISKS_MAX = 100
TICKS_AT_ONCE_MAX = 1000
SOCKET_BYTES = 212_992
"""How many bytes of messages queue up for a paused or busy node before further ones are dropped. This is
Linux's default receive buffer size for UDP sockets.
"""


class CoreCluster(CoreNodes):
    """A simulated cluster whose nodes (n1, n2, ...) run only the gossip and failover state machine, without
    keys.

    Measurements and invariant checks use three hooks: `on_input` is called after a node handles a message,
    timer or command, `on_send` for each outgoing message, and `on_deliver` for each Pub/Sub message delivered
    to a node.
    """

    def __init__(
        self, seed: int = 1, *, settings: Settings | None = None, conditions: LinkConditions | None = None
    ) -> None:
        self.seed = seed
        # Changing this prefix would change every run, including the expected output of the scenarios.
        super().__init__(random.Random(f"flock {seed}"), conditions or LinkConditions())
        self.settings = settings or Settings(node_timeout_ms=1000)
        self.by_address: dict[Address, SimNode] = {}
        self.views: Counter[int] = Counter()
        self.trace: list[str] | None = None
        self.keeps_disks = True
        self.zones = 0
        """The number of availability zones, in which new nodes are placed in turn."""
        self.on_input: Callable[[SimNode], None] | None = None
        self.on_send: Callable[[SimNode, Send], None] | None = None
        self.on_deliver: Callable[[SimNode, Deliver], None] | None = None
        self.migrations = MigrationServers(self)
        self.autopilot = AutopilotServers(self, self.migrations)
        self._links = 0

    # Creating nodes

    def load(self, count: int, primaries: int) -> None:
        """Creates `count` nodes that already know each other and agree on slot ownership, skipping CLUSTER
        MEET.
        """
        peers = formed.members(self.rng, count, primaries)
        base = formed.shared_view(peers)
        self._load(peers, lambda _: base)

    def load_partitioned(self, count: int, primaries: int) -> tuple[list[str], list[str]]:
        """Creates a cluster that has been partitioned into random halves for longer than the node timeout.

        Returns the names of the nodes in each half.
        """
        peers = formed.members(self.rng, count, primaries)
        numbers = self.rng.sample(range(count), count)
        halves = numbers[: count // 2], numbers[count // 2 :]
        ids = [{peers[number].node_id for number in half} for half in halves]
        bases = [formed.side_view(peers, side, self.now_ms) for side in ids]
        names = [f"n{number + 1}" for number in halves[0]], [f"n{number + 1}" for number in halves[1]]
        self.network.split(*names)
        self._load(peers, lambda node_id: bases[node_id in ids[1]])
        return names

    def _load(self, peers: Sequence[Peer], base_of: Callable[[str], SharedView]) -> None:
        self.keeps_disks = len(peers) < KEEP_DISKS_MAX
        for number, peer in enumerate(peers, 1):
            name, base = f"n{number}", base_of(peer.node_id)
            rng = random.Random(f"{self.seed} {name}")
            # Stagger the probe timers over one second, as if the nodes had been started one by one.
            begin_ms = self.now_ms + self.rng.randrange(1000)
            me = copy.copy(base.peers[peer.node_id])
            core = Core.formed(copy.copy(self.settings), rng, begin_ms, me, base)
            disk = saved_text(core.state) if self.keeps_disks else None
            self._register(SimNode(name, number, core, Address(me.host, me.bus_port), disk, disk))

    def add(self, name: str, *, saved: str | None = None, host: str = "") -> SimNode:
        """Starts a simulated node and returns it. It has a new node id, unless `saved` is a nodes.conf to
        restart from.
        """
        number = int(name[1:])
        old = self.nodes.get(name)
        host = host or (old.address.host if old is not None else formed.host(number))
        runs = old.runs + 1 if old is not None else 0
        rng = random.Random(f"{self.seed} {name} {runs}")
        address = Address(host, formed.BUS_PORT)
        clock = old or SimNode(name, number, None, address)  # type: ignore[arg-type]
        settings = copy.copy(self.settings)
        if old is not None:
            settings.announce_hostname = old.core.settings.announce_hostname
        settings.ordinal = number - 1 if settings.seeds else -1
        settings.zone = f"zone-{(number - 1) % self.zones + 1}" if self.zones else ""
        core = Core(
            settings, rng, clock.now_ms(self.now_us),
            host="" if saved is not None else host, port=7000, bus_port=formed.BUS_PORT, saved=saved,
        )  # fmt: skip
        node = SimNode(name, number, core, address, saved, saved, runs=runs)
        node.clock_us, node.clock_set_us = clock.clock_us, clock.clock_set_us
        node.clock_rate, node.fsync_us, node.offset = clock.clock_rate, clock.fsync_us, clock.offset
        self._register(node)
        self.migrations.restarted(node)
        return node

    def _register(self, node: SimNode) -> None:
        self.nodes[node.name] = node
        self.by_address[node.address] = node
        self.by_id[node.core.me.node_id] = node
        self._links += 1
        self.views[0] += 1
        self._after_input(node)

    def form(self, primaries: int, replicas: int = 0) -> None:
        """Starts nodes and joins them into a cluster, as `redis-cli --cluster create` does.

        The first nodes become primaries, and the others are assigned to them round-robin as replicas.
        """
        names = [f"n{number}" for number in range(1, primaries * (1 + replicas) + 1)]
        for epoch, name in enumerate(names, 1):
            self.add(name)
            self.run_admin(name, SetConfigEpoch(epoch))
        for index, name in enumerate(names[:primaries]):
            first, last = 16384 * index // primaries, 16384 * (index + 1) // primaries
            self.run_admin(name, AddSlots(tuple(range(first, last))))
        for name in names[1:]:
            self.meet(name, names[0])
        peer_count = len(names) - 1
        self.run_until(
            lambda: all(len(self.core(name).members.others) == peer_count for name in names), 10_000
        )
        for index, name in enumerate(names[primaries:]):
            self.run_admin(name, Replicate(self.id(names[index % primaries]), 0))
        self.run_until(lambda: all(self.core(name).is_ok for name in names) and self.agree(), 10_000)

    def manage(self, shape: Shape, seeds: Sequence[str]) -> None:
        """Gives all nodes that start from now on the directives of a self-managing cluster. `seeds` are node
        names.
        """
        settings = self.settings
        settings.shards, settings.replicas = shape.shards, shape.replicas
        settings.seeds = tuple(f"{name}:7000" for name in seeds)

    # Inspection

    def core(self, name: str) -> Core:
        return self.nodes[name].core

    def id(self, name: str) -> str:
        return self.core(name).me.node_id

    def name_of(self, node_id: str | None) -> str:
        """Returns the name (such as n1) of the node with this id, or "?" if the id is unknown.

        If the node has since restarted with a new id, an apostrophe is appended: n1'.
        """
        node = self.by_id.get(node_id or "")
        if node is None:
            return "?"
        return node.name if self.nodes[node.name].core.me.node_id == node_id else f"{node.name}'"

    def servers(self, slot: int) -> list[str]:
        """Returns the names of the running nodes that would serve this slot."""
        return [node.name for node in self.running() if node.core.serving[slot]]

    def agree(self) -> bool:
        """Returns whether all running nodes agree on membership and slot ownership."""
        running = self.running()
        if len({node.core.members.view_hash for node in running}) > 1:
            return False
        return len({node.owners for node in running}) <= 1

    # Admin commands and faults

    def run_admin(self, name: str, command: AdminCommand) -> str:
        node = self.nodes[name]
        try:
            return node.core.execute(node.now_ms(self.now_us), command)
        finally:
            self._after_input(node)

    def meet(self, name: str, other: str) -> None:
        address = self.nodes[other].address
        self.run_admin(name, Meet(address.host, 7000, address.port))

    def set_hostname(self, name: str, hostname: str) -> None:
        """Sets cluster-announce-hostname, which is a simple way to make a node gossip an update."""
        self.configure(name, "announce_hostname", hostname)

    def configure(self, name: str, setting: str, value: object) -> None:
        """Simulates CONFIG SET on one node. `setting` is an attribute name of `Settings`, such as
        "node_timeout_ms".
        """
        node = self.nodes[name]
        setattr(node.core.settings, setting, value)
        node.core.settings_changed(node.now_ms(self.now_us))
        self._after_input(node)

    def set_offset(self, name: str, offset: int) -> None:
        self.nodes[name].offset = offset
        self.links_changed()

    def split(self, *sides: Collection[str]) -> None:
        self.network.split(*sides)
        self.links_changed()

    def cut(self, source: str, target: str) -> None:
        self.network.cut(source, target)
        self.links_changed()

    def heal(self) -> None:
        self.network.heal()
        self.links_changed()

    def kill(self, name: str) -> None:
        """Kills a node like kill -9. Its nodes.conf is kept."""
        node = self.nodes[name]
        if node.alive:
            node.alive = False
            node.held.clear()
            self._links += 1
            self._count_view(node, None)
            for replica in map(self.node_with_id, node.core.members.replica_index.of(node.core.me.node_id)):
                if replica is not None and replica.core.settings.fast_failover:
                    self._from_kernel(node, replica, self.now_us, self._link_closed)

    def _from_kernel(self, dead: SimNode, to: SimNode, at_us: int, handle: Callable[[SimNode], None]) -> None:
        """Sends a TCP reset from the machine of a dead process."""
        arrives_us = self.network.stream_us(dead.name, to.name, at_us)
        if arrives_us is not None:
            self._push(arrives_us, lambda: handle(to) if to.is_running else None, ())

    def _link_closed(self, replica: SimNode) -> None:
        self._report_replication_status(replica, replica.now_ms(self.now_us))
        self._after_input(replica)

    def _refused(self, address: Address, node: SimNode) -> None:
        self.run_admin(node.name, ConnectionRefused(address.host, address.port))

    def power_cut(self, name: str) -> None:
        """Kills a node and discards the changes to its nodes.conf that were not fsynced."""
        self.kill(name)
        self.nodes[name].disk = self.nodes[name].durable

    def wipe(self, name: str) -> None:
        """Kills a node and erases its disk, so that it restarts with a new node id."""
        self.kill(name)
        self.nodes[name].disk = self.nodes[name].durable = None

    def restart(self, name: str, *, host: str = "") -> SimNode:
        """Restarts a node from its nodes.conf, at the IP address `host` if one is given."""
        self.kill(name)
        old = self.nodes[name]
        if self.by_address.get(old.address) is old:
            del self.by_address[old.address]
        return self.add(name, saved=old.disk, host=host)

    def stop(self, name: str) -> None:
        """Pauses a node like SIGSTOP. Incoming messages queue up in its socket buffer."""
        node = self.nodes[name]
        if node.alive and not node.paused:
            node.paused = True
            self._links += 1

    def resume(self, name: str) -> None:
        """Resumes a paused node like SIGCONT. The node handles its queued messages before its overdue timer,
        which is the order more likely to expose bugs.
        """
        node = self.nodes[name]
        if node.paused:
            node.paused = False
            self._links += 1
            self._read_held(node)
            self._push(self.now_us, self._timer, (node,))

    def _read_held(self, node: SimNode) -> None:
        held, node.held, node.held_bytes = node.held, [], 0
        for index, (source, message) in enumerate(held):
            if not node.is_running or node.busy_until_us > self.now_us:
                node.held = held[index:] + node.held
                return
            node.core.receive(node.now_ms(self.now_us), source, message)
            self._after_input(node)

    # Driving the cores

    def _after_input(self, node: SimNode) -> None:
        """Performs the I/O that a node's state machine requested while handling its last message, timer or
        command, and schedules the node's next timer.
        """
        core = node.core
        for effect in core.take_effects():
            self._execute_effect(node, effect)
        deadline_ms = core.deadline_ms()
        if deadline_ms is not None:
            when_us = node.when_us(deadline_ms, self.now_us)
            if not self.now_us < node.timer_us <= when_us:
                node.timer_us = when_us
                self._push(when_us, self._timer, (node,))
        if core.members.view_hash != node.view_hash:
            self._count_view(node, core.members.view_hash)
            self.by_id.setdefault(core.me.node_id, node)
        if self.on_input is not None:
            self.on_input(node)

    def _count_view(self, node: SimNode, view_hash: int | None) -> None:
        """Records a node's new view hash (a digest of its membership state) in `views`, which counts the live
        nodes per hash. Pass None for a node that has died.
        """
        self.views[node.view_hash] -= 1
        if not self.views[node.view_hash]:
            del self.views[node.view_hash]
        if view_hash is not None:
            self.views[view_hash] += 1
            node.view_hash = view_hash

    def _timer(self, node: SimNode) -> None:
        if node.paused or not node.alive:
            return
        if node.busy_until_us > self.now_us:
            self._push(node.busy_until_us, self._timer, (node,))
            return
        now_ms = node.now_ms(self.now_us)
        deadline_ms = node.core.deadline_ms()
        if deadline_ms is None or deadline_ms > now_ms:
            if node.timer_us <= self.now_us:
                node.timer_us = 0
                self._after_input(node)
            return
        node.timer_us = 0
        if node.links_seen != self._links:
            self._report_replication_status(node, now_ms)
        node.ticks_at_once = node.ticks_at_once + 1 if node.ticked_us == self.now_us else 0
        if node.ticks_at_once > TICKS_AT_ONCE_MAX:
            raise BusyLoop(f"{node.name} is called at {now_ms} ms again and again")
        node.ticked_us = self.now_us
        node.core.tick(now_ms)
        self._after_input(node)

    def _report_replication_status(self, node: SimNode, now_ms: int) -> None:
        """Gives a node's state machine its replication offset and whether its link to the primary is up.

        No data is simulated, so a connected replica reaches its primary's offset instantly.
        """
        node.links_seen = self._links
        primary_id = node.core.me.primary_id
        primary = self.by_id.get(primary_id or "")
        up = primary is not None and self.are_linked(primary, node)
        if up and primary is not None:
            node.offset = max(node.offset, primary.offset)
        if up or primary_id is None:
            node.link_down_since_ms = 0
        else:
            node.link_down_since_ms = node.link_down_since_ms or now_ms
        event = DataEvent.CATCH_UP if up else DataEvent.FALL_BEHIND
        node.core.local_copy.data.apply(DataEvent.SERVE if primary_id is None else event)
        node.core.execute(now_ms, ReplicationStatus(node.offset, up, node.link_down_since_ms))
        if node.core.management.is_managed:
            node.core.execute(now_ms, self.autopilot.status(node))

    def links_changed(self) -> None:
        """Makes replicas refresh their replication status, after connectivity or an offset has changed."""
        self._links += 1

    def _execute_effect(self, node: SimNode, effect: Effect) -> None:
        kind = type(effect)
        if kind is Send:
            self._send(node, effect)  # type: ignore[arg-type]
        elif isinstance(effect, Persist):
            self._persist(node, effect)
        elif isinstance(effect, RoleChanged):
            self._links += 1
            self.by_id[node.core.me.node_id] = node
        elif isinstance(effect, MigrationsChanged):
            self.migrations.wake()
        elif isinstance(effect, Resolve):
            self._push(self.now_us, self._resolve, (node, effect))
        elif isinstance(effect, Deliver):
            if self.on_deliver is not None:
                self.on_deliver(node, effect)
        elif isinstance(effect, PauseWrites):
            # A core that pauses writes needs the current replication offset.
            node.links_seen = -1
        elif not isinstance(effect, Trace):
            self.autopilot.execute(node, effect)
        elif self.trace is not None and effect.level in ("notice", "warning"):
            self.trace.append(f"{node.name} {effect.text}")

    def _resolve(self, node: SimNode, effect: Resolve) -> None:
        """Simulates DNS: a hostname resolves to the current address of each node that announces it."""
        named = (each for each in self.nodes.values() if each.core.settings.announce_hostname == effect.name)
        hosts = tuple(each.address.host for each in named)
        if node.is_running:
            self.run_admin(node.name, HostnameResolved(effect.node_id, hosts))

    def _persist(self, node: SimNode, effect: Persist) -> None:
        if self.keeps_disks:
            node.disk = effect.text
            if effect.durable:
                node.durable = node.disk
        if effect.durable and node.fsync_us:
            # The process blocks on fsync, which delays both its outgoing and its incoming messages.
            node.busy_until_us = max(node.busy_until_us, self.now_us) + node.fsync_us
            self._push(node.busy_until_us, self._ready, (node,))

    def _ready(self, node: SimNode) -> None:
        if node.is_running and node.busy_until_us <= self.now_us:
            self._read_held(node)

    def _send(self, node: SimNode, effect: Send) -> None:
        message = effect.message
        size = encoded_bytes(message)
        traffic = self.traffic
        traffic.messages[message.kind] += 1
        traffic.bytes[message.kind] += size
        if self.on_send is not None:
            self.on_send(node, effect)
        target = self.by_address.get(effect.to)
        if target is None:
            return
        leaves_us = max(self.now_us, node.busy_until_us)
        if effect.reliable and not target.alive and node.core.settings.fast_failover:
            self._from_kernel(target, node, leaves_us, partial(self._refused, target.address))
        elif effect.reliable or size > DATAGRAM_BYTES_MAX:
            arrives_us = self.network.stream_us(node.name, target.name, leaves_us)
            if arrives_us is not None:
                source = node.address._replace(by_link=True)
                self._push(arrives_us, self._deliver, (target, source, message, size))
        else:
            for arrives_us in self.network.datagram_us(node.name, target.name, leaves_us):
                self._push(arrives_us, self._deliver, (target, node.address, message, size))

    def _deliver(self, target: SimNode, source: Address, message: Message, size: int) -> None:
        if not target.alive:
            return
        if target.paused or target.busy_until_us > self.now_us:
            if target.held_bytes + size <= SOCKET_BYTES:
                target.held.append((source, message))
                target.held_bytes += size
            return
        target.core.receive(target.now_ms(self.now_us), source, message)
        self._after_input(target)
