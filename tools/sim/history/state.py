"""The state shared by the clients, faults and admin operations in one history."""

from __future__ import annotations

import itertools
import traceback
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from random import Random

from starling.protocol.gossip.autopilot_state import Shape
from starling.tools.lib.histories.linearizability import Operation
from starling.tools.sim.clock import START_US
from starling.tools.sim.history.databases import Layout
from starling.tools.sim.history.kinds import is_aimed, is_drawn
from starling.tools.sim.history.machines import CLIENT_HOST, COPY, MAIN, OTHER, Fleet, Machine, Partitions
from starling.tools.sim.nodes.cluster import PORT, SimHost
from starling.tools.sim.nodes.process import SimProcess

NODE_TIMEOUT_MS = 1000
REPLACE_AFTER_MS = 1500
SETTLE_MS = 300
POLL_MS = 100


class NotRecovered(Exception):
    """The run cannot go on. The message starts with a category, such as "tool hangs"."""


@dataclass
class Setup:
    """How the machines of the cluster under test are configured.

    `seeds` has the ordinals of those through which others join. Machines are placed in `zones` zones in turn.
    With `has_service`, the seed list also has a name that resolves to all machines.
    """

    shape: Shape
    zones: int = 0
    has_hostnames: bool = False
    seeds: tuple[int, ...] = ()
    spares: int = 0
    has_service: bool = False
    maxmemory: int = 0
    one_address: bool = False
    layout: Layout = field(default_factory=Layout)
    equal_counters: tuple[str, ...] = ()
    """Test keys of different slots in a whole database, which are only incremented together."""


@dataclass
class RunState:
    """The machines of one history, and the status of its faults and admin operations."""

    cluster: Fleet
    kinds: frozenset[str]
    slots: list[int]
    """The hash slots that hold the clients' test keys."""
    setup: Setup
    any_crash: bool = False
    """Whether any number of nodes may crash at once. That is safe only in runs where all nodes have
    `appendfsync always` and never lose their files.
    """
    is_over: bool = False
    """Whether the fault phase has ended. From then on, no new fault or random admin operation starts."""
    is_protected: bool = False
    """Whether random faults and the operator's repairs are suspended, as during a rolling restart."""
    leaving: set[Machine] = field(default_factory=set)
    """The nodes that del-node has started to remove. Their data can disappear at any moment."""
    failing: set[Machine] = field(default_factory=set)
    """The nodes that may exit at any moment, because their system calls fail or they got SIGTERM."""
    rejected: set[Machine] = field(default_factory=set)
    """The nodes that a firewall has made to look crashed, at any time in this run."""
    moved: set[Machine] = field(default_factory=set)
    """The machines that have changed their address."""
    lost: dict[str, tuple[Machine, str]] = field(default_factory=dict)
    """The machine and the address of each node whose disk is gone, by its id."""
    held_up: dict[Machine, list[Machine]] = field(default_factory=dict)
    """For a killed primary, the suspended or cut-off nodes that have all its acknowledged writes, whatever
    its in-sync record says.
    """
    names: dict[str, str] = field(default_factory=dict)
    """What the timeline shows for a node id, if not the node's address."""
    outage: str = ""
    """The kind of this run's outage, if it has one."""
    victims: list[SimHost] = field(default_factory=list)
    """The nodes that an outage keeps sick or down."""
    checked_liveness: bool = False
    operations: list[Operation] = field(default_factory=list)
    """The clients' operations, which must be linearizable."""
    struck_steps: list[str] = field(default_factory=list)
    """The step of an atomic migration at which each aimed fault or failover began."""
    hits: Counter[str] = field(default_factory=Counter)
    """Counts the faults that were aimed at each kind of moment."""
    client_numbers: Iterator[int] = field(default_factory=lambda: itertools.count(1000))
    """The numbers of the clients that faults start."""
    log: list[str] = field(default_factory=list)
    """A timestamped line for each fault and admin operation."""
    failures: list[str] = field(default_factory=list)
    timeline: list[tuple[int, str, str]] | None = None
    """Debugging entries as (time, source, text), or None unless --timeline was given."""

    def __post_init__(self) -> None:
        self.run_for: Callable[[int], None] = self.cluster.simulation.run_for
        """Lets time pass. A preset replaces it to watch the nodes meanwhile."""
        self.partitions = Partitions(self.cluster)
        self.is_aimed = is_aimed(self.cluster.simulation.seed, self.kinds)

    @property
    def now_ms(self) -> int:
        return self.cluster.simulation.now_ms

    def random(self, purpose: str) -> Random:
        """Returns a random generator seeded with the run's seed and `purpose`, such as "faults" or "admin".

        With separate generators, disabling one kind of fault barely changes the other random choices.
        """
        return Random(f"{purpose} {self.cluster.simulation.seed}")

    def has(self, kind: str, share: float) -> bool:
        """Returns whether this run is among the share of the runs that has a kind."""
        return is_drawn(self.cluster.simulation.seed, self.kinds, kind, share)

    def draw(self, rng: Random, weights: dict[str, int]) -> str:
        """Picks one of the kinds in `weights` that are enabled, or returns "" if none is."""
        kinds = [kind for kind, weight in weights.items() if kind in self.kinds for _ in range(weight)]
        return rng.choice(kinds) if kinds else ""

    def head_start_ms(self) -> int:
        """Returns for how long the aimed faults go on before the admin operations begin."""
        return self.is_aimed * self.random("head start").choice((500, 1500, 3000))

    def later(self, delay_ms: float, action: Callable[[], object]) -> None:
        """Schedules `action` to run after `delay_ms`."""
        self.cluster.simulation.after(int(delay_ms * 1000), "history", "action", action)

    def repeat(self, delay_ms: Callable[[], float], action: Callable[[], object]) -> None:
        """Runs `action` after each delay, until the faults end."""

        def run() -> None:
            if not self.is_over:
                action()
                self.repeat(delay_ms, action)

        self.later(delay_ms(), run)

    def spawn(self, body: Callable[..., object], *args: object, host: str = CLIENT_HOST) -> SimProcess:
        """Starts a client process, which `body` gets as its last argument."""
        return SimProcess(self.cluster, host, partial(body, *args))

    def wait(self, failure: str, problem: Callable[[], str], timeout_ms: int) -> None:
        """Runs the simulation until `problem` returns "". Raises NotRecovered if that takes too long."""
        end_ms = self.now_ms + timeout_ms
        while text := problem():
            if self.now_ms > end_ms:
                raise NotRecovered(f"{failure}: {text}")
            self.run_for(POLL_MS)

    @contextmanager
    def recording_failure(self, category: str = "exception") -> Iterator[None]:
        """Fails the run on an exception. A real process would have crashed, or left its work unfinished."""
        try:
            yield
        except NotRecovered as error:
            self.failures.append(str(error))
        except Exception as error:
            self.failures.append(f"{category}: {error!r}")
            self.note("CHECK", traceback.format_exc())

    @contextmanager
    def protected(self) -> Iterator[None]:
        self.is_protected = True
        yield
        self.is_protected = False

    def start_timeline(self) -> None:
        self.timeline, self.cluster.simulation.trace = [], []
        if self.log:
            self.detail("SETUP", self.log[0])

    def note(self, source: str, text: str, machines: Iterable[Machine] = ()) -> None:
        """Records a fault or an admin operation in the timeline, and in `log` for a failed run."""
        text = " ".join([text, *map(str, machines)])
        self.log.append(f"{self.cluster.simulation.now_us} {text}")
        self.detail(source, text)

    def detail(self, source: str, text: str) -> None:
        """Records a debugging message that appears only in the timeline."""
        if self.timeline is not None:
            self.timeline.append((self.cluster.simulation.now_us - START_US, source, text))

    def add_machine(self, ordinal: int | None = None) -> Machine:
        """Starts a blank machine for the cluster under test."""
        ordinal = self.free_ordinal() if ordinal is None else ordinal
        self.cluster.hosts.append(self._add(MAIN, ordinal, self._directives(ordinal)))
        return self.cluster.hosts[-1]

    def free_ordinal(self) -> int:
        """Returns the lowest ordinal that is not in use. A new machine may so get a lost one's name."""
        taken = {each.ordinal for each in self.machines()}
        return min(set(range(len(taken) + 1)) - taken)

    def _directives(self, ordinal: int) -> dict[str, str]:
        settings = {"availability_zone": f"zone-{ordinal % self.setup.zones}"} if self.setup.zones else {}
        if self.setup.has_hostnames:
            settings["cluster_announce_hostname"] = f"n{ordinal}.{MAIN}"
        return settings

    def add_other_cluster(self, name: str) -> None:
        """Starts three machines that found a cluster of their own, with the cluster-name `name`."""
        settings = self_managing([f"n{each}.{OTHER}" for each in range(3)], Shape(3, 0))
        for ordinal in range(3):
            self._add(OTHER, ordinal, settings | {"cluster_name": name, "cluster_write_acks": "0"})

    def _add(self, group: str, ordinal: int, settings: dict[str, str]) -> Machine:
        machine = Machine(self.cluster, group, ordinal, settings)
        self.cluster.machines.append(machine)
        self.partitions.apply()
        self.detail("SETUP", f"{machine.name} starts at {machine.host} {machine.zone}")
        return machine

    def retire(self, machine: Machine) -> None:
        """Switches a machine off for good, and deletes its DNS name."""
        if not machine.is_retired:
            machine.crash()
            machine.is_retired = True
            self.cluster.hosts.remove(machine)
            del self.cluster.records[machine.name]

    def machines(self, group: str = MAIN) -> list[Machine]:
        """Returns the machines of a group that are not retired."""
        return [each for each in self.cluster.machines if each.group == group and not each.is_retired]

    def running(self) -> list[Machine]:
        return [each for each in self.cluster.hosts if each.is_up]

    def seeds(self) -> list[Machine]:
        return [each for each in self.cluster.hosts if each.ordinal in self.setup.seeds]

    def by_id(self, node_id: str | None) -> Machine | None:
        return next((it for it in self.cluster.machines if it.node_id == node_id and it.group != COPY), None)

    def members(self) -> list[Machine]:
        """Returns the machines whose node is alive, has peers or slots, and is not being removed. One whose
        removal has failed may still be elected, and is then a member again.
        """
        alive = (each for each in self.cluster.hosts if each.world.alive)
        return [
            each for each in alive if (each not in self.leaving or each.core.me.owned) and not each.is_unused
        ]

    def primaries(self) -> list[Machine]:
        """Returns the running nodes that own slots in their own view."""
        return [host for host in self.members() if host.core.me.owned]

    def slots_of(self, host: SimHost) -> list[int]:
        """Returns the test slots that a node serves."""
        return [slot for slot in self.slots if host.core.serving[slot]]

    def shard_of(self, host: SimHost) -> list[Machine]:
        """Returns the running nodes of a node's shard, whatever their roles."""
        members = self.members()
        return [each for each in members if host in members and each.shard_id == host.shard_id]

    def replicas_of(self, primary: SimHost) -> list[Machine]:
        """Returns the running replicas of a primary."""
        return [host for host in self.members() if host.core.me.primary_id == primary.node_id]


def self_managing(seeds: list[str], shape: Shape) -> dict[str, str]:
    """Returns the directives with which nodes found a cluster and keep its shape."""
    return {
        "cluster_seeds": " ".join(f"{name}:{PORT}" for name in seeds),
        "cluster_replicas": str(shape.replicas),
        "cluster_settle_ms": str(SETTLE_MS),
        "cluster_replace_after_ms": str(REPLACE_AFTER_MS),
    } | ({"cluster_unsharded": "yes"} if shape.is_unsharded else {"cluster_shards": str(shape.shards)})
