"""The state shared by the clients, faults and admin operations of one history run."""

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
    """Returns the cluster core of the node that runs, or last ran, on a host."""
    assert host.node.core is not None
    return host.node.core


def id_of(host: SimHost) -> str:
    """Returns the id of the node that runs, or last ran, on a host."""
    return core_of(host).me.node_id


@dataclass
class RunState:
    """The cluster of one history run, and the status of its faults and admin operations."""

    cluster: SimCluster
    kinds: frozenset[str]
    slots: list[int]
    """The slots of the keys under test."""
    any_crash: bool = False
    """All nodes have `appendfsync always` and keep their files, so any number of them may crash at once."""
    is_over: bool = False
    """Set when no more faults or operations may start."""
    leaving: set[str] = field(default_factory=set)
    """Hosts on which del-node has started. Their data can disappear at any moment."""
    failing: set[str] = field(default_factory=set)
    """Hosts whose system calls fail, so that their node may exit at any moment."""
    former_ids: dict[str, str] = field(default_factory=dict)
    """Maps the old id of each wiped node to its host."""
    is_disturbed: bool = False
    """Whether a fault or a manual failover has happened in this run."""
    wiped_primary: str = ""
    log: list[str] = field(default_factory=list)
    """A timestamped line for each fault and admin operation."""
    failures: list[str] = field(default_factory=list)
    timeline: list[tuple[int, str, str]] | None = None
    """Debugging entries as (time, source, text), or None unless --timeline was given."""

    def random(self, purpose: str) -> random.Random:
        """Returns a separate random generator per purpose, so that disabling one fault changes little
        else.
        """
        return random.Random(f"{purpose} {self.cluster.simulation.seed}")

    def later(self, delay_ms: float, action: Callable[[], None]) -> None:
        """Schedules `action` to run after `delay_ms`."""
        simulation = self.cluster.simulation
        simulation.at(simulation.now_us + int(delay_ms * 1000), "history", "action", action)

    def note(self, source: str, text: str) -> None:
        """Records a fault or an admin operation in the log and the timeline."""
        self.log.append(f"{self.cluster.simulation.now_us} {text}")
        self.detail(source, text)

    def detail(self, source: str, text: str) -> None:
        """Records an entry in the timeline only."""
        if self.timeline is not None:
            self.timeline.append((self.cluster.simulation.now_us - START_US, source, text))

    def members(self) -> list[SimHost]:
        """Returns the hosts whose node is running and is part of the cluster."""
        return [
            host
            for host in self.cluster.alive()
            if host.host not in self.leaving and len(core_of(host).peers) > 1
        ]

    def may_disturb(self) -> bool:
        """Returns whether a fault or manual failover may start. Both wait until a wiped primary is
        replaced.
        """
        if not self.wiped_primary or "wipe-overlap" in self.kinds:
            return True
        peers = (core_of(host).peers.get(self.wiped_primary) for host in self.members())
        return not any(peer is not None and peer.owned for peer in peers)

    def replicas_of(self, primary: SimHost) -> list[SimHost]:
        """Returns the running replicas of a primary."""
        return [host for host in self.members() if core_of(host).me.primary_id == id_of(primary)]


def open_slots(state: RunState) -> str:
    """Describes the migrating or importing slots of the first primary that has any, or returns ""."""
    for host in state.members():
        core = core_of(host)
        if not core.me.is_replica and (core.migrating or core.importing):
            return f"slots {sorted({*core.migrating, *core.importing})} at {host.host}"
    return ""
