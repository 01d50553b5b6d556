"""Two buses without nodes, on a simulated network."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.log import Log
from starling.cluster.node.world import Link
from starling.protocol.gossip.messages import MemberFact, Message, Probe, View
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.network import Network
from starling.tools.sim.nodes.world import SimDisk, SimWorld

BUS_PORT = 17000
FIRST, SECOND = Address("10.0.0.1", BUS_PORT), Address("10.0.0.2", BUS_PORT)
IDS = ["a" * 40, "b" * 40]


class Stranger:
    """A connection from elsewhere that says what it is told to, and keeps what it hears."""

    def __init__(self, words: bytes) -> None:
        self.heard = b""
        self.is_open = False
        self._words = words

    def connected(self, link: Link) -> None:
        self.is_open = True
        link.write(self._words)

    def received(self, data: bytes) -> None:
        self.heard += data

    def closed(self, _reason: str) -> None:
        self.is_open = False


class Two:
    """Two buses on one network, and what each has received."""

    def __init__(self, *secrets: tuple[str, ...]) -> None:
        """`secrets` are each one's, if any."""
        self.simulation = Simulation(5)
        self.network = Network(self.simulation)
        self.datagrams: list[bytes] = []
        """What has come to the second one."""
        self.got: list[list[tuple[Address, Message]]] = [[], []]
        self.buses: list[Bus] = []
        self.worlds: list[SimWorld] = []
        for index in range(2):
            world, bus = self._start(index, 0, secrets[index] if secrets else ())
            self.worlds.append(world)
            self.buses.append(bus)
        self._elsewhere = SimWorld(self.simulation, self.network, "10.9.9.9", SimDisk(), 0)
        place, receive = self.network.datagrams[SECOND[:2]]
        self.network.datagrams[SECOND[:2]] = (place, partial(self._tap, receive))

    def _start(self, index: int, run: int, secrets: tuple[str, ...]) -> tuple[SimWorld, Bus]:
        world = SimWorld(self.simulation, self.network, f"10.0.0.{index + 1}", SimDisk(), run)
        bus = Bus(world, Log(world.log, world.unix_ms, 1), partial(self._note, index))
        bus.set_secrets(secrets, by_tls=False)
        bus.open(("*",), BUS_PORT)
        return world, bus

    def restart(self, index: int, *secrets: str) -> None:
        """A new process in the place of one of them."""
        self.worlds[index].kill()
        self.worlds[index], self.buses[index] = self._start(index, 1, secrets)

    def _tap(self, receive: Callable[[bytes, str, int], None], data: bytes, host: str, port: int) -> None:
        self.datagrams.append(data)
        receive(data, host, port)

    def inject(self, data: bytes, source: tuple[str, int] = ("10.9.9.9", 5)) -> None:
        """A datagram from elsewhere, or so it seems, to the second one."""
        self.network.send_datagram(data, source, SECOND[:2])
        self.simulation.run_for(5)

    def stranger(self, words: bytes = b"", wait_ms: int = 20) -> Stranger:
        """Opens a link to the second one."""
        stranger = Stranger(words)
        self._elsewhere.connect(*SECOND[:2], stranger)
        self.simulation.run_for(wait_ms)
        return stranger

    def _note(self, index: int, source: Address, message: Message) -> None:
        self.got[index].append((source, message))

    def send(self, message: Message, *, reliable: bool = False) -> list[tuple[Address, Message]]:
        """From the first to the second; what the second has then."""
        self.buses[0].send(Address("10.0.0.2", BUS_PORT), message, reliable=reliable)
        self.simulation.run_for(50)
        return self.got[1]

    def logged(self, index: int) -> list[str]:
        """What one of them has written into its log."""
        return [line.split(" # ")[-1] for line in self.worlds[index].lines]


def large_view() -> View:
    """A message that no datagram holds."""
    facts = tuple(MemberFact(f"{number:040x}", 1, "10.0.0.9", 7000, 17000) for number in range(100))
    return View(IDS[0], 1, facts, 0, (), False, False)


def probe(number: int = 7) -> Probe:
    """A small message."""
    return Probe(IDS[0], 1, number, 0, 0, 0)
