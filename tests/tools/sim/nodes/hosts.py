"""Simulated hosts without a node, for testing the simulator's network and disks."""

from __future__ import annotations

from starling.cluster.node.world import Link
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.disk import SimDisk
from starling.tools.sim.nodes.network import Network
from starling.tools.sim.nodes.world import SimWorld


class Recorder:
    def __init__(self) -> None:
        self.link: Link | None = None
        self.data = b""
        self.ends: list[str] = []

    def connected(self, link: Link) -> None:
        self.link = link

    def received(self, data: bytes) -> None:
        self.data += data

    def closed(self, reason: str) -> None:
        self.ends.append(reason)


class Pair:
    """Two simulated hosts, with a stream connected from the second to the first."""

    def __init__(self, seed: int = 1) -> None:
        self.simulation = Simulation(seed)
        self.network = Network(self.simulation)
        self.worlds = [
            SimWorld(self.simulation, self.network, f"10.0.0.{number}", SimDisk(), 1) for number in (1, 2)
        ]
        self.server, self.client = Recorder(), Recorder()
        self.worlds[0].listen("*", 7000, lambda: self.server)
        self.worlds[1].connect("10.0.0.1", 7000, self.client)
        self.simulation.run_for(10)
        assert self.server.link is not None
        assert self.client.link is not None
        self.server_link, self.client_link = self.server.link, self.client.link


def new_world() -> SimWorld:
    pair = Pair()
    return SimWorld(pair.simulation, pair.network, "10.0.0.9", SimDisk(), 0)
