"""The state shared by the clients, faults and admin operations in one run of `starling sim history`."""

from __future__ import annotations

import itertools
import random
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cached_property

from starling.cluster.core.core import Core
from starling.tools.sim.clock import START_US
from starling.tools.sim.history.kinds import is_drawn
from starling.tools.sim.linearizability import Operation
from starling.tools.sim.nodes.cluster import SimCluster, SimHost

NODE_TIMEOUT_MS = 1000
ADMIN_HOST = "10.9.9.8"


def core_of(host: SimHost) -> Core:
    """Returns the cluster state machine (membership, slots, epochs) of the node that runs, or last ran, on a
    simulated machine.
    """
    assert host.node.core is not None
    return host.node.core


def id_of(host: SimHost) -> str:
    """Returns the cluster node id of the node that runs, or last ran, on a simulated machine."""
    return core_of(host).me.node_id


@dataclass
class RunState:
    """The simulated cluster of one `starling sim history` run, and the status of its faults and admin
    operations.
    """

    cluster: SimCluster
    kinds: frozenset[str]
    slots: list[int]
    """The hash slots that hold the clients' test keys."""
    any_crash: bool = False
    """Whether any number of nodes may crash at once. That is safe only in runs where all nodes have
    `appendfsync always` and never lose their files.
    """
    is_over: bool = False
    """Whether the fault phase has ended. From then on, no new fault or random admin operation starts."""
    leaving: set[str] = field(default_factory=set)
    """The IP addresses of the nodes that del-node has started to remove. Their data can disappear at any
    moment.
    """
    failing: set[str] = field(default_factory=set)
    """The IP addresses of the nodes whose system calls are being made to fail. They may exit at any
    moment.
    """
    rejected: set[str] = field(default_factory=set)
    """The IP addresses of the nodes that a firewall has made to look crashed, at any time in this run."""
    former_ids: dict[str, str] = field(default_factory=dict)
    """Maps the old id of each node that restarted with an empty disk to the node's IP address."""
    is_disturbed: bool = False
    """Whether a fault or a manual failover has happened in this run."""
    wiped_primary: str = ""
    held_up: dict[str, list[SimHost]] = field(default_factory=dict)
    """By the IP address of a killed primary, the suspended or cut-off nodes that have all its acknowledged
    writes, whatever its in-sync record says.
    """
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

    def random(self, purpose: str) -> random.Random:
        """Returns a random generator seeded with the run's seed and `purpose`, such as "faults" or "admin".

        With separate generators, disabling one kind of fault barely changes the other random choices.
        """
        return random.Random(f"{purpose} {self.cluster.simulation.seed}")

    def has(self, kind: str, share: float) -> bool:
        """Returns whether this run is among the share of the runs that has a kind."""
        return is_drawn(self.cluster.simulation.seed, self.kinds, kind, share)

    @cached_property
    def is_aimed(self) -> bool:
        """Whether this run's faults follow from protocol events. Faults at random times would interrupt most
        such chains, so it has none.
        """
        provoking = ("events", "regroup", "blocked-replication", "restart-replicas")
        return self.has(next((kind for kind in provoking if kind in self.kinds), ""), 0.5)

    def head_start_ms(self) -> int:
        """Returns for how long the aimed faults go on before the admin operations begin."""
        return self.is_aimed * self.random("head start").choice((500, 1500, 3000))

    def later(self, delay_ms: float, action: Callable[[], object]) -> None:
        """Schedules `action` to run after `delay_ms`."""
        simulation = self.cluster.simulation
        simulation.at(simulation.now_us + int(delay_ms * 1000), "history", "action", action)

    def note(self, source: str, text: str) -> None:
        """Records a fault or an admin operation in `log`, which is printed if the run fails, and in the
        --timeline output.
        """
        self.log.append(f"{self.cluster.simulation.now_us} {text}")
        self.detail(source, text)

    def detail(self, source: str, text: str) -> None:
        """Records a debugging message that appears only in the output of `starling sim history
        --timeline`.
        """
        if self.timeline is not None:
            self.timeline.append((self.cluster.simulation.now_us - START_US, source, text))

    def members(self) -> list[SimHost]:
        """Returns the simulated machines whose node is running, has joined the cluster, and is not being
        removed.
        """
        return [
            host
            for host in self.cluster.alive()
            if host.host not in self.leaving and len(core_of(host).peers) > 1
        ]

    def may_disturb(self) -> bool:
        """Returns whether a fault or a manual failover may start now.

        The result is False after a primary has lost its disk, until its slots have a new owner. A second
        failure in that time could leave too few primaries to elect a replacement. The result is always True
        if the fault kind "wipe-overlap" is enabled.
        """
        if not self.wiped_primary or "wipe-overlap" in self.kinds:
            return True
        peers = (core_of(host).peers.get(self.wiped_primary) for host in self.members())
        return not any(peer is not None and peer.owned for peer in peers)

    def primaries(self) -> list[SimHost]:
        """Returns the running nodes that own slots in their own view."""
        return [host for host in self.members() if core_of(host).me.owned]

    def slots_of(self, host: SimHost) -> list[int]:
        """Returns the test slots that a node serves."""
        return [slot for slot in self.slots if core_of(host).serving[slot]]

    def shard_of(self, host: SimHost) -> list[SimHost]:
        """Returns the running nodes of a node's shard, whatever their roles."""
        ids = {each: core_of(each).members.shard_id(core_of(each).me) for each in self.members()}
        return [each for each, shard_id in ids.items() if shard_id == ids.get(host)]

    def replicas_of(self, primary: SimHost) -> list[SimHost]:
        """Returns the running replicas of a primary."""
        return [host for host in self.members() if core_of(host).me.primary_id == id_of(primary)]


def open_slots(state: RunState) -> str:
    """Returns a message such as "slots [5] at 10.0.0.1" for the first primary that is migrating or importing
    slots, or "" if none is.
    """
    for host in state.members():
        core = core_of(host)
        if not core.me.is_replica and (core.migrating or core.importing):
            return f"slots {sorted({*core.migrating, *core.importing})} at {host.host}"
    return ""
