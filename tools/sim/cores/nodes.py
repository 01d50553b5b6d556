"""The nodes of the core simulator, as the stand-ins for their servers see them."""

from __future__ import annotations

import random
from abc import ABC, abstractmethod
from dataclasses import dataclass, field

from starling.cluster.core.admin_commands import AdminCommand
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address
from starling.protocol.gossip.messages import Message
from starling.tools.sim.cores.network import LinkConditions
from starling.tools.sim.cores.simulation import BusSimulation

START_MS = 1_000_000


@dataclass(eq=False, slots=True)
class SimNode:
    """One simulated node.

    `disk` is the content of its nodes.conf, and `durable` the version that survives a power cut. `held` has
    the messages that arrived while it was paused or waiting for fsync. `clock_rate` is the speed of its
    clock, and `fsync_us` the duration of an fsync.
    """

    name: str
    number: int
    core: Core
    address: Address
    disk: str | None = None
    durable: str | None = None
    alive: bool = True
    paused: bool = False
    held: list[tuple[Address, Message]] = field(default_factory=list)
    held_bytes: int = 0
    timer_us: int = 0
    ticked_us: int = 0
    ticks_at_once: int = 0
    clock_rate: float = 1.0
    clock_us: int = START_MS * 1000
    clock_set_us: int = START_MS * 1000
    fsync_us: int = 0
    busy_until_us: int = 0
    offset: int = 0
    link_down_since_ms: int = 0
    links_seen: int = -1
    view_hash: int = 0
    runs: int = 0

    @property
    def is_running(self) -> bool:
        return self.alive and not self.paused

    @property
    def owners(self) -> tuple[tuple[str, int], ...]:
        """The id and the slots of each primary, in this node's view."""
        return tuple((peer.node_id, peer.owned) for peer in self.core.members.primaries)

    def now_ms(self, now_us: int) -> int:
        """Converts simulation time to the time on this node's clock."""
        if self.clock_rate == 1.0:
            return (self.clock_us + now_us - self.clock_set_us) // 1000
        return int(self.clock_us + (now_us - self.clock_set_us) * self.clock_rate) // 1000

    def when_us(self, clock_ms: int, now_us: int) -> int:
        """Returns the simulation time at which this node's clock reaches `clock_ms`, but at least
        `now_us`.
        """
        ahead_us = clock_ms * 1000 - self.clock_us
        when_us = self.clock_set_us + ahead_us
        if self.clock_rate != 1.0:
            when_us = self.clock_set_us + int(ahead_us / self.clock_rate) + 1
        return max(when_us, now_us)

    def drift(self, rate: float, now_us: int) -> None:
        """Changes the speed of this node's clock from now on."""
        self.clock_us = int(self.clock_us + (now_us - self.clock_set_us) * self.clock_rate)
        self.clock_set_us = now_us
        self.clock_rate = rate


class CoreNodes(BusSimulation, ABC):
    def __init__(self, rng: random.Random, conditions: LinkConditions) -> None:
        super().__init__(rng, conditions, START_MS * 1000)
        self.nodes: dict[str, SimNode] = {}
        self.by_id: dict[str, SimNode] = {}

    @abstractmethod
    def run_admin(self, name: str, command: AdminCommand) -> str:
        """Runs an admin command such as CLUSTER MEET on a node and returns the reply. Raises CommandRefused
        on an error.
        """

    def node_with_id(self, node_id: str | None) -> SimNode | None:
        """Returns the node that has this id now, whether it runs or not."""
        known = self.by_id.get(node_id or "")
        node = self.nodes[known.name] if known is not None else None
        return node if node is not None and node.core.me.node_id == node_id else None

    def are_linked(self, one: SimNode, other: SimNode) -> bool:
        """Returns whether both nodes run and can reach each other."""
        network, now_us = self.network, self.now_us
        is_cut = network.is_cut(one.name, other.name, now_us) or network.is_cut(other.name, one.name, now_us)
        return one.is_running and other.is_running and not is_cut

    def running(self) -> list[SimNode]:
        return [node for node in self.nodes.values() if node.is_running]
