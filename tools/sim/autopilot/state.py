"""The state shared by the operations, faults and checks in one run of `starling sim autopilot`."""

from __future__ import annotations

from dataclasses import dataclass

from starling.protocol.gossip.autopilot_state import ClusterConfig, Shape
from starling.tools.sim.autopilot.machines import Fleet, Machine, Partitions
from starling.tools.sim.history.clients import CLIENT_HOST, READER_HOST
from starling.tools.sim.history.state import ADMIN_HOST, RunState
from starling.tools.sim.nodes.cluster import PORT

MAIN, OTHER = "main", "other"
"""The groups of machines: the cluster under test, and a second one that shares its network."""
SETTLE_MS = 300
REPLACE_AFTER_MS = 1500
_SLOTS = (0, 5460, 5462, 10921, 10923, 16383)
"""The slots of the clients' keys. They lie at the ends of three shards' ranges, which move first."""


@dataclass
class Setup:
    """How the machines of the cluster under test are configured.

    `shape` has their directives, and `seeds` the ordinals of the seeds. Machines are placed in `zones` zones
    in turn. With `has_service`, the seed list also has a name that resolves to all machines.
    """

    shape: Shape
    spares: int
    zones: int
    seeds: tuple[int, ...]
    has_hostnames: bool
    has_service: bool
    maxmemory: int


class ManagedState(RunState):
    """The machines of one run, and what has been done to them.

    - `lost`: the machine and the address of each node whose disk is gone, by its id.
    - `is_protected`: no fault may start, because a rolling restart is under way.
    """

    def __init__(self, fleet: Fleet, kinds: frozenset[str], setup: Setup, *, any_crash: bool) -> None:
        super().__init__(fleet, kinds, list(_SLOTS), any_crash)
        self.fleet = fleet
        self.setup = setup
        fleet.data_slots.update(self.slots)
        self.partitions = Partitions(fleet, MAIN, [CLIENT_HOST, READER_HOST, ADMIN_HOST])
        self.lost: dict[str, tuple[Machine, str]] = {}
        self.paused: set[Machine] = set()
        self.is_protected = False

    @property
    def now_ms(self) -> int:
        return self.fleet.simulation.now_ms

    def violated(self, invariant: int, text: str) -> None:
        """Fails the run. The invariants are numbered in docs/internals/simulator.md."""
        message = f"invariant {invariant}: {text}"
        if message not in self.failures:
            self.failures.append(message)
            self.note("CHECK", message)

    def machines(self, group: str = MAIN) -> list[Machine]:
        """Returns the machines of a group that are not retired."""
        return [each for each in self.fleet.machines if each.group == group and not each.is_retired]

    def running(self) -> list[Machine]:
        return [each for each in self.machines() if each.is_up]

    def by_id(self, node_id: str | None) -> Machine | None:
        return next((each for each in self.fleet.machines if each.node_id == node_id), None)

    def coordinator(self) -> Machine | None:
        """Returns the running coordinator with the highest term."""
        found = (each for each in self.running() if each.core.autopilot.is_coordinator)
        return max(found, key=lambda each: each.core.autopilot.term, default=None)

    def config(self) -> ClusterConfig:
        """Returns the newest agreed settings that any node has."""
        return max(
            (each.core.management.config for each in self.machines()), key=lambda config: config.revision
        )

    def usable(self) -> list[Machine]:
        """Returns the machines that the cluster may use: those that are not to be drained."""
        config = self.config()
        staying = (each for each in self.machines() if not 0 < config.shape.nodes <= each.ordinal)
        return [each for each in staying if each.node_id not in config.drained]

    def resume_autopilot(self) -> None:
        """Sends CLUSTER AUTOPILOT RESUME to the coordinator, if there is one."""
        if (coordinator := self.coordinator()) is not None:
            self.fleet.send(coordinator.host, "CLUSTER", "AUTOPILOT", "RESUME")

    def free_ordinal(self) -> int:
        """Returns the lowest ordinal that is not in use. A new machine may so get a lost one's name."""
        taken = {each.ordinal for each in self.machines()}
        return min(set(range(len(taken) + 1)) - taken)

    def add_machine(self, ordinal: int) -> Machine:
        """Starts a blank machine for the cluster under test."""
        setup = self.setup
        seeds = [f"n{each}.{MAIN}" for each in setup.seeds] + [MAIN] * setup.has_service
        settings = _directives(seeds, setup.shape) | {"cluster_ordinal": str(ordinal)}
        if setup.zones:
            settings["availability_zone"] = f"zone-{ordinal % setup.zones}"
        if setup.has_hostnames:
            settings["cluster_announce_hostname"] = f"n{ordinal}.{MAIN}"
        if setup.maxmemory:
            settings |= {"maxmemory": str(setup.maxmemory), "cluster_balance": "memory"}
        machine = self._add(MAIN, ordinal, settings)
        self.fleet.hosts.append(machine)
        return machine

    def add_other_cluster(self, name: str) -> None:
        """Starts three machines that found a cluster of their own, with the cluster-name `name`."""
        settings = _directives([f"n{each}.{OTHER}" for each in range(3)], Shape(3, 0))
        for ordinal in range(3):
            self._add(OTHER, ordinal, settings | {"cluster_name": name, "cluster_write_acks": "0"})

    def _add(self, group: str, ordinal: int, settings: dict[str, str]) -> Machine:
        machine = Machine(self.fleet, group, ordinal, settings)
        self.fleet.machines.append(machine)
        self.partitions.apply()
        self.detail("SETUP", f"{machine.name} starts at {machine.host} {machine.zone}")
        return machine

    def retire(self, machine: Machine) -> None:
        """Marks a machine as switched off for good, and deletes its DNS name."""
        machine.is_retired = True
        self.fleet.hosts.remove(machine)
        del self.fleet.records[machine.name]


def _directives(seeds: list[str], shape: Shape) -> dict[str, str]:
    return {
        "cluster_seeds": " ".join(f"{name}:{PORT}" for name in seeds),
        "cluster_replicas": str(shape.replicas),
    } | ({"cluster_unsharded": "yes"} if shape.is_unsharded else {"cluster_shards": str(shape.shards)})
