"""A test fixture: two cluster buses on a simulated network, without nodes."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Link
from starling.protocol.gossip.messages import MemberFact, Message, Probe, View
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.network import Network
from starling.tools.sim.nodes.world import SimDisk, SimWorld

BUS_PORT = 17000
FIRST, SECOND = Address("10.0.0.1", BUS_PORT), Address("10.0.0.2", BUS_PORT)
SECRET = ("a secret of the cluster",)
IDS = ["a" * 40, "b" * 40]


class OutsidePeer:
    """A connection from a host outside the cluster. It sends fixed bytes and records the response."""

    def __init__(self, data: bytes) -> None:
        self.response = b""
        self.is_open = False
        self._data = data

    def connected(self, link: Link) -> None:
        self.is_open = True
        link.write(self._data)

    def received(self, data: bytes) -> None:
        self.response += data

    def closed(self, _reason: str) -> None:
        self.is_open = False


class BusPair:
    """Two buses on one simulated network. `got` lists the messages that each has received."""

    def __init__(self, *secrets: tuple[str, ...]) -> None:
        """Starts both cluster buses. `secrets`, if given, holds one tuple of `cluster-secret` values for
        each.
        """
        self.simulation = Simulation(5)
        self.network = Network(self.simulation)
        self.datagrams: list[bytes] = []
        """The raw UDP datagrams received by the second of the two cluster buses under test."""
        self.got: list[list[tuple[Address, Message]]] = [[], []]
        self.buses: list[Bus] = []
        self.worlds: list[SimWorld] = []
        for index in range(2):
            world, bus = self._start(index, 0, secrets[index] if secrets else SECRET)
            self.worlds.append(world)
            self.buses.append(bus)
        self._outside_world = SimWorld(self.simulation, self.network, "10.9.9.9", SimDisk(), 0)
        owner, receive = self.network.datagrams[SECOND[:2]]
        self.network.datagrams[SECOND[:2]] = (owner, partial(self._tap, receive))

    def _start(self, index: int, run: int, secrets: tuple[str, ...]) -> tuple[SimWorld, Bus]:
        world = SimWorld(self.simulation, self.network, f"10.0.0.{index + 1}", SimDisk(), run)
        bus = Bus(world, Log(world.log, world.unix_ms, 1), partial(self._note, index))
        bus.set_secrets(secrets, by_tls=False)
        bus.identify((*IDS, "c" * 40)[index])
        bus.open(("*",), BUS_PORT)
        return world, bus

    def restart(self, index: int, *secrets: str) -> None:
        """Replaces one bus with a new one, as a process restart would."""
        self.worlds[index].kill()
        self.worlds[index], self.buses[index] = self._start(index, 1, secrets)

    def _tap(self, receive: Callable[[bytes, str, int], None], data: bytes, host: str, port: int) -> None:
        self.datagrams.append(data)
        receive(data, host, port)

    def inject(self, data: bytes, source: tuple[str, int] = ("10.9.9.9", 5)) -> None:
        """Sends a raw UDP datagram with the given source address to the second of the two cluster buses under
        test.
        """
        self.network.send_datagram(data, source, SECOND[:2])
        self.simulation.run_for(5)

    def connect_outsider(self, data: bytes = b"", wait_ms: int = 20) -> OutsidePeer:
        """Connects from a host outside the cluster to the second of the two buses under test, sends `data`
        and returns the connection.
        """
        outsider = OutsidePeer(data)
        self._outside_world.connect(*SECOND[:2], outsider)
        self.simulation.run_for(wait_ms)
        return outsider

    def _note(self, index: int, source: Address, message: Message) -> None:
        self.got[index].append((source, message))

    def send(self, message: Message, *, reliable: bool = False) -> list[tuple[Address, Message]]:
        """Sends a message from the first bus to the second, and returns all messages that the second has
        received.
        """
        self.buses[0].send(Address("10.0.0.2", BUS_PORT), message, reliable=reliable)
        self.simulation.run_for(50)
        return self.got[1]

    def logged(self, index: int) -> list[str]:
        """Returns the warnings that one bus has logged."""
        return [line.split(" # ")[-1] for line in self.worlds[index].lines]


def count_links(bus: Bus) -> int:
    """Returns the number of open TCP links in both directions, including those still in their handshake."""
    return len(bus._links())


def large_view() -> View:
    """Returns a message that is too large for a datagram."""
    facts = tuple(MemberFact(f"{number:040x}", 1, "10.0.0.9", 7000, 17000) for number in range(100))
    return View(IDS[0], 1, facts, 0, (), False, False)


def probe(number: int = 7) -> Probe:
    """Returns a message that fits in a datagram."""
    return Probe(IDS[0], 1, number, 0, 0, 0)
