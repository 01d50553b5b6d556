"""Simulated machines whose nodes find each other by name, with the DNS and the partitions between them."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial

from starling.cluster.node.persistence.loading import SLICE_NS, Loading
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.migration.slot_keys import used_databases
from starling.tools.sim.clock import ScheduledEvent
from starling.tools.sim.nodes.cluster import SimCluster, SimHost
from starling.tools.sim.nodes.world import SimWorld

MAIN, OTHER = "main", "other"
"""The groups of machines: the cluster under test, and a second one that shares its network."""
COPY = "copy"
"""The group of a second process with a member's id."""
CLIENT_HOST, ADMIN_HOST = "10.9.9.9", "10.9.9.8"
READER_HOST = "10.9.9.7"
"""A client machine that reaches both sides of every partition."""
KEY_BYTES = 100
"""The memory of a simulated key beyond that of a string value."""


class Machine(SimHost):
    """A machine with a DNS name, such as n3.main. `group` is the cluster that it is meant for.

    `is_retired` says that it was switched off for good. `load_ms` is the time that its next start takes to
    load the data.
    """

    def __init__(
        self,
        fleet: Fleet,
        group: str,
        ordinal: int,
        settings: dict[str, str],
        *,
        files: Mapping[str, bytes] | None = None,
        address: str = "",
    ) -> None:
        self.group = group
        self.ordinal = ordinal
        self.name = f"n{ordinal}.{group}"
        self.is_self_managing = "cluster_seeds" in settings
        self.is_retired = False
        self.load_ms = 0
        self._fleet = fleet
        address = address or fleet.new_address()
        fleet.records[self.name] = address
        super().__init__(fleet, address, settings, files)

    def _new_world(self) -> SimWorld:
        # Machines exchange addresses, so only a count by address gives each process its own node id.
        self._fleet.starts[self.host] += 1
        return _World(self._fleet, self)

    def start(self) -> None:
        super().start()
        self._fleet.on_start(self)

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
    def has_joined(self) -> bool:
        """Whether the node belongs, or belonged when it last ran, to a cluster or to its founding."""
        return bool(self.core.management.cluster_id) if self.is_self_managing else not self.is_unused

    @property
    def is_unused(self) -> bool:
        """Whether the node has neither peers nor slots."""
        return len(self.core.peers) == 1 and not self.core.me.owned

    @property
    def is_member(self) -> bool:
        return self.has_joined and not self.core.management.is_founding

    def __str__(self) -> str:
        core = self.core
        role = "replica" if core.me.is_replica else "primary" if core.me.owned else "no slots"
        if not self.is_member:
            role = "founding" if self.has_joined else "blank"
        return f"{self.host} ({self.name}, {'coordinator' if core.autopilot.is_coordinator else role})"

    def configure(self, name: str, value: object, *, survives_restart: bool = True) -> None:
        """Sends CONFIG SET, without waiting for the reply."""
        self._fleet.send(self.host, "CONFIG", "SET", name, str(value))
        if survives_restart:
            self.settings[name.replace("-", "_")] = str(value)

    def data_bytes(self) -> int:
        """Returns the simulated memory of the node's keys, including those that a migration hides."""
        values = (
            entry.value
            for database in used_databases(self.node.server.databases)
            for slot in self._fleet.data_slots
            for key in database.slot_keys(slot, database.slot_count(slot))
            if (entry := database.stored(key)) is not None
        )
        return sum(KEY_BYTES + (len(each) if isinstance(each, bytes | bytearray) else 0) for each in values)

    def terminate(self, *, failover: bool, save: bool | None = True) -> None:
        """Sends SIGTERM. The arguments are those of Shutdown.begin()."""
        shutdown = partial(self.node.shutdown, save=save, now=False, force=False, failover=failover)
        self.world.run(partial(self.node.engine.when_idle, shutdown))


class _World(SimWorld):
    """Adds the fleet's DNS, slow loads and a model of memory, and reports each event that the node has
    handled.
    """

    def __init__(self, fleet: Fleet, machine: Machine) -> None:
        super().__init__(
            fleet.simulation, fleet.network, machine.host, machine.disk, fleet.starts[machine.host]
        )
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
        addresses = () if self.errors.reason("resolve") else self._fleet.lookup(name)
        self.later(delay_us, "resolved", partial(done, addresses))

    def allocated(self, *, force: bool = False) -> Allocated:
        now_ns = self.stopwatch_ns()
        if self._is_built and self._fleet.data_slots and (force or now_ns >= self._memory.cached_until_ns):
            tables = sum(each.fixed_bytes() for each in self._machine.node.server.databases)
            self._memory = Allocated(0, tables + self._machine.data_bytes(), 0, now_ns + 100_000_000)
        return self._memory


class Fleet(SimCluster):
    """The machines of one simulation. `hosts` has those of the cluster under test that are not retired, and
    `machines` all of them.

    `records` maps DNS names to addresses, and `stale` overrides it with outdated answers. The name of a group
    resolves to all its running machines, like a headless Service. `on_start` is called when a node has
    started, and `on_event` after each event that it has handled.
    """

    hosts: list[Machine]  # type: ignore[assignment]
    on_log: Callable[[Machine, str], None]  # type: ignore[assignment]

    def __init__(self, seed: int, *, real_defaults: bool = False, **settings: str) -> None:
        super().__init__(seed, 0, real_defaults=real_defaults, **settings)
        self.machines: list[Machine] = []
        self.data_slots: set[int] = set()
        """The slots whose keys count as memory. Searching all slots would take most of the run time."""
        self.records: dict[str, str] = {}
        self.stale: dict[str, tuple[str, ...]] = {}
        self.on_start: Callable[[Machine], None] = lambda _: None
        self.on_event: Callable[[Machine], None] = lambda _: None
        self.starts = Counter[str]()
        self._addresses = itertools.count(1)

    def new_address(self) -> str:
        return f"10.0.0.{next(self._addresses)}"

    def lookup(self, name: str) -> tuple[str, ...]:
        if name in self.stale:
            return self.stale[name]
        if name in self.records:
            return (self.records[name],)
        return tuple(each.host for each in self.machines if each.group == name and each.world.alive)


@dataclass(eq=False)
class Cut:
    """Separates `side` from `other` machines or addresses, by default from all others, future ones too.

    With `rejects`, a firewall refuses the traffic that goes "in" to `side`, "out" of it, or "in and out".
    """

    side: Collection[Machine]
    other: Collection[Machine | str] = ()
    rejects: str = ""


class Partitions:
    """The partitions in force. They follow a machine to a new address, and each heals on its own.

    Clients and tools never reach the other cluster, because they could not tell its data from theirs.
    """

    def __init__(self, fleet: Fleet) -> None:
        self.cuts: list[Cut] = []
        self._fleet = fleet

    def add(self, cut: Cut) -> None:
        self.cuts.append(cut)
        self.apply()

    def heal(self, *cuts: Cut) -> None:
        self.cuts = [each for each in self.cuts if each not in cuts]
        self.apply()

    def apply(self) -> None:
        """Updates the network. Call it after a machine was added or has changed its address."""
        network, machines = self._fleet.network, self._fleet.machines
        network.heal()
        foreign = [each.host for each in machines if each.group == OTHER]
        network.cut(foreign, [CLIENT_HOST, READER_HOST, ADMIN_HOST])
        for cut in self.cuts:
            rest = cut.other or [each for each in machines if each not in cut.side]
            inside = [each.host for each in cut.side]
            outside = [each if isinstance(each, str) else each.host for each in rest]
            if not cut.rejects:
                network.cut(inside, outside)
            if "in" in cut.rejects:
                network.reject(outside, inside)
            if "out" in cut.rejects:
                network.reject(inside, outside)
