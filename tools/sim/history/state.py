"""What the clients, faults and admin operations of one simulated history share."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass, field

from starling.cluster.core.core import Core
from starling.tools.sim.clock import START_US
from starling.tools.sim.nodes.cluster import SimCluster, SimHost

NODE_TIMEOUT_MS = 1000
ADMIN_HOST = "10.9.9.8"


def core_of(host: SimHost) -> Core:
    """The cluster state of the node that runs, or last ran, on a host."""
    assert host.node.core is not None
    return host.node.core


def id_of(host: SimHost) -> str:
    """That node's id."""
    return core_of(host).me.node_id


@dataclass
class RunState:
    """One seed's cluster, and what is being done to it."""

    cluster: SimCluster
    kinds: frozenset[str]
    slots: list[int]
    """The slots of the keys under test."""
    any_crash: bool = False
    """All nodes have `appendfsync always` and keep their files, so any number of them may crash at once."""
    is_over: bool = False
    """No more faults and operations begin."""
    leaving: set[str] = field(default_factory=set)
    """Hosts on which del-node was begun: their data may go at any moment."""
    failing: set[str] = field(default_factory=set)
    """Hosts whose system calls fail, so that their node may exit at any moment."""
    former_ids: dict[str, str] = field(default_factory=dict)
    """The ids of nodes that were wiped, and their hosts."""
    is_disturbed: bool = False
    """A fault or a manual failover has happened."""
    wiped_primary: str = ""
    log: list[str] = field(default_factory=list)
    """Faults and admin operations."""
    failures: list[str] = field(default_factory=list)
    timeline: list[tuple[int, str, str]] | None = None
    """Time, source and text of everything that helps debugging; None unless it was asked for."""

    def random(self, purpose: str) -> random.Random:
        """A generator for one purpose, so that restricting one kind changes little else."""
        return random.Random(f"{purpose} {self.cluster.simulation.seed}")

    def later(self, delay_ms: float, action: Callable[[], None]) -> None:
        """Schedules an action."""
        simulation = self.cluster.simulation
        simulation.at(simulation.now_us + int(delay_ms * 1000), "history", "action", action)

    def note(self, source: str, text: str) -> None:
        """Records a fault or an operation."""
        self.log.append(f"{self.cluster.simulation.now_us} {text}")
        self.detail(source, text)

    def detail(self, source: str, text: str) -> None:
        """Records something for the timeline only."""
        if self.timeline is not None:
            self.timeline.append((self.cluster.simulation.now_us - START_US, source, text))

    def members(self) -> list[SimHost]:
        """The running nodes that are part of the cluster."""
        return [
            host
            for host in self.cluster.alive()
            if host.host not in self.leaving and len(core_of(host).peers) > 1
        ]

    def may_disturb(self) -> bool:
        """Whether a fault or a manual failover may begin: not before a wiped primary has been replaced."""
        if not self.wiped_primary or "wipe-overlap" in self.kinds:
            return True
        peers = (core_of(host).peers.get(self.wiped_primary) for host in self.members())
        return not any(peer is not None and peer.owned for peer in peers)

    def replicas_of(self, primary: SimHost) -> list[SimHost]:
        """The members that replicate a node."""
        return [host for host in self.members() if core_of(host).me.primary_id == id_of(primary)]


def open_slots(state: RunState) -> str:
    """Names a primary that has slots in migrating or importing state; empty if there is none."""
    for host in state.members():
        core = core_of(host)
        if not core.me.is_replica and (core.migrating or core.importing):
            return f"slots {sorted({*core.migrating, *core.importing})} at {host.host}"
    return ""
