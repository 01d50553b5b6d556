"""Simulated machines whose nodes find each other by name, with the DNS and the partitions between them."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection
from functools import partial

from starling.cluster.core.core import Core
from starling.cluster.node.persistence.loading import SLICE_NS, Loading
from starling.cluster.server.memory_accounting import Allocated
from starling.tools.sim.clock import ScheduledEvent
from starling.tools.sim.history.state import core_of
from starling.tools.sim.nodes.cluster import SimCluster, SimHost
from starling.tools.sim.nodes.world import SimDisk, SimWorld

KEY_BYTES = 100
"""The memory of a simulated key beyond that of a string value."""


class Machine(SimHost):
    """A machine with a DNS name, such as n3.main. `group` is the cluster that it is meant for.

    `is_retired` says that it was switched off for good. `load_ms` is the time that its next start takes to
    load the data.
    """

    def __init__(self, fleet: Fleet, group: str, ordinal: int, settings: dict[str, str]) -> None:
        self.group = group
        self.ordinal = ordinal
        self.name = f"n{ordinal}.{group}"
        self.is_retired = False
        self.load_ms = 0
        self._fleet = fleet
        address = fleet.new_address()
        fleet.records[self.name] = address
        super().__init__(fleet, address, settings)

    def _new_world(self) -> SimWorld:
        return _World(self._fleet, self)

    def start(self) -> None:
        super().start()
        self._fleet.on_start(self)

    @property
    def core(self) -> Core:
        return core_of(self)

    @property
    def node_id(self) -> str:
        return self.core.me.node_id

    @property
    def zone(self) -> str:
        return self.settings.get("availability_zone", "")

    @property
    def is_up(self) -> bool:
        """Whether the node has loaded its data and has not begun to shut down."""
        node = self.node
        return (
            self.world.alive and node.is_loaded and not (node.is_stopped or node.shutdown_manager.is_waiting)
        )

    @property
    def is_member(self) -> bool:
        """Whether the node belongs, or belonged when it last ran, to a cluster whose founding is final."""
        return bool(self.core.management.cluster_id) and not self.core.management.is_founding

    def data_bytes(self) -> int:
        """Returns the simulated memory of the node's keys, including those that a migration hides."""
        database = self.node.server.databases[0]
        values = (
            entry.value
            for slot in self._fleet.data_slots
            for key in database.slot_keys(slot, database.slot_count(slot))
            if (entry := database.stored(key)) is not None
        )
        return sum(KEY_BYTES + (len(each) if isinstance(each, bytes | bytearray) else 0) for each in values)

    def terminate(self, *, failover: bool) -> None:
        """Sends SIGTERM. The node saves its data, and with `failover` first hands its slots to a replica."""
        shutdown = partial(self.node.shutdown, save=True, now=False, force=False, failover=failover)
        self.world.run(partial(self.node.engine.when_idle, shutdown))

    def wipe(self) -> None:
        """Gives the stopped machine an empty disk."""
        self.disk = SimDisk()


class _World(SimWorld):
    """Adds the fleet's DNS, slow loads and a model of memory, and reports each event that the node has
    handled.
    """

    def __init__(self, fleet: Fleet, machine: Machine) -> None:
        # Machines exchange addresses, so only a count over all of them gives each process its own node id.
        super().__init__(fleet.simulation, fleet.network, machine.host, machine.disk, next(fleet.starts))
        self._fleet = fleet
        self._machine = machine
        self._is_built = False
        self._memory = Allocated(0, 0)
        self._load_ms, machine.load_ms = machine.load_ms, 0
        self._skew_ns = 0

    def stopwatch_ns(self) -> int:
        if self._load_ms and not self._is_built:
            self._skew_ns += 2 * SLICE_NS  # The load then stops after its first step, and sets a timer.
        return super().stopwatch_ns() + self._skew_ns

    def call_at(self, when_ms: int, callback: Callable[[], None]) -> ScheduledEvent:
        if self._load_ms and isinstance(getattr(callback, "__self__", None), Loading):
            when_ms, self._load_ms = when_ms + self._load_ms, 0
        return super().call_at(when_ms, callback)

    def run(self, action: Callable[[], None]) -> None:
        self._is_built = True
        super().run(action)
        if self.alive and not self.is_blocked:
            self._fleet.on_event(self._machine)

    def resolve(self, name: str, done: Callable[[tuple[str, ...]], None]) -> None:
        delay_us = self.network.delay_us() + self.network.lookup_ms * 1000
        self.later(delay_us, "resolved", partial(done, self._fleet.lookup(name)))

    def allocated(self, *, force: bool = False) -> Allocated:
        now_ns = self.stopwatch_ns()
        if self._is_built and (force or now_ns >= self._memory.cached_until_ns):
            tables = self._machine.node.server.databases[0].fixed_bytes()
            self._memory = Allocated(0, tables + self._machine.data_bytes(), 0, now_ns + 100_000_000)
        return self._memory


class Fleet(SimCluster):
    """The machines of one simulation. `hosts` has those of the cluster under test that are not retired, and
    `machines` all of them.

    `records` maps DNS names to addresses, and `stale` overrides it with outdated answers. The name of a group
    resolves to all its running machines, like a headless Service. `on_start` is called when a node has
    started, and `on_event` after each event that it has handled.
    """

    def __init__(self, seed: int, **settings: str) -> None:
        super().__init__(seed, 0, **settings)
        self.machines: list[Machine] = []
        self.data_slots: set[int] = set()
        """The slots that can have keys. Searching all slots would take most of the run time."""
        self.records: dict[str, str] = {}
        self.stale: dict[str, tuple[str, ...]] = {}
        self.on_start: Callable[[Machine], None] = lambda _: None
        self.on_event: Callable[[Machine], None] = lambda _: None
        self.starts = itertools.count(1)
        self._addresses = itertools.count(1)

    def new_address(self) -> str:
        return f"10.0.0.{next(self._addresses)}"

    def lookup(self, name: str) -> tuple[str, ...]:
        if name in self.stale:
            return self.stale[name]
        if name in self.records:
            return (self.records[name],)
        return tuple(each.host for each in self.machines if each.group == name and each.world.alive)


class Partitions:
    """The partitions in force. They follow a machine to a new address, and each heals on its own.

    Clients and tools never reach a group other than `group`, because they could not tell its data from
    theirs.
    """

    def __init__(self, fleet: Fleet, group: str, client_hosts: list[str]) -> None:
        self._fleet = fleet
        self._group = group
        self._client_hosts = client_hosts
        self._cuts: list[tuple[Collection[Machine], Collection[Machine] | None, str]] = []

    def __bool__(self) -> bool:
        return bool(self._cuts)

    def cut(
        self, side: Collection[Machine], other: Collection[Machine] | None = None, rejects: str = ""
    ) -> Callable[[], None]:
        """Separates `side` from `other`, by default from all other machines, including future ones. Returns a
        function that heals this partition.

        With `rejects`, a firewall refuses the traffic that goes "in" to `side`, "out" of it, or "in and out".
        """
        entry = side, other, rejects
        self._cuts.append(entry)
        self.apply()

        def heal() -> None:
            self._cuts = [each for each in self._cuts if each is not entry]
            self.apply()

        return heal

    def heal(self) -> None:
        self._cuts.clear()
        self.apply()

    def apply(self) -> None:
        """Updates the network. Call it after a machine was added or has changed its address."""
        network, machines = self._fleet.network, self._fleet.machines
        network.heal()
        network.cut([each.host for each in machines if each.group != self._group], self._client_hosts)
        for side, other, rejects in self._cuts:
            rest = [each for each in machines if each not in side] if other is None else other
            inside, outside = [each.host for each in side], [each.host for each in rest]
            if not rejects:
                network.cut(inside, outside)
            if "in" in rejects:
                network.reject(outside, inside)
            if "out" in rejects:
                network.reject(inside, outside)
