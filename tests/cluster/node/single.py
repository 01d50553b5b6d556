"""A test fixture: one simulated node, and clients that exchange raw bytes with it."""

from __future__ import annotations

from collections.abc import Callable
from itertools import count

from starling.cluster.node.server import ServerNode
from starling.cluster.spec.options import ServerOptions
from starling.protocol.resp.primitives import encode_command
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.network import Network
from starling.tools.sim.nodes.world import SimDisk, SimWorld
from tests.cluster.node.endpoints import RawClient
from tests.support.durability import LIKE_REDIS

HOST = "10.0.0.1"
PORT = 7000


class SingleNode:
    """A simulated node at 10.0.0.1:7000. Its clients connect from 10.9.9.9."""

    def __init__(self, *, real_defaults: bool = False, **settings: str) -> None:
        """Starts the node. `settings` are directives, written with underscores instead of dashes."""
        self.simulation = Simulation(1)
        self.network = Network(self.simulation)
        self.disk = SimDisk()
        self._settings = settings
        self._durability = {} if real_defaults else {"save": "", **LIKE_REDIS}
        self._client_world = SimWorld(self.simulation, self.network, "10.9.9.9", SimDisk(), 0)
        self._runs = 0
        self.stopwatch_ns: Callable[[], int] | None = None
        """If set, replaces the clock with which the node measures durations, from its next start on. The
        simulator's default does not advance while code runs.
        """
        self.start()

    def start(self, **settings: str) -> None:
        """Starts the node from the files on its disk, with `settings` as overrides. Raises StartError."""
        self._settings |= settings
        options = ServerOptions()
        defaults = {"port": str(PORT), "protected-mode": "no", **self._durability}
        for name, value in (
            defaults | {key.replace("_", "-"): setting for key, setting in self._settings.items()}
        ).items():
            options.set(name, value.split(" ") if value else [""])
        self._runs += 1
        self.world = SimWorld(self.simulation, self.network, HOST, self.disk, self._runs)
        if self.stopwatch_ns is not None:
            self.world.stopwatch_ns = self.stopwatch_ns  # type: ignore[method-assign]
        self.node = ServerNode(self.world, options)
        self.node.start()

    def restart(self, **settings: str) -> None:
        self.world.kill()
        self.start(**settings)

    def restart_slow(self, step_ns: int) -> None:
        """Restarts the node with a duration clock that advances by `step_ns` each time it is read, so that
        code appears to take time in the simulator.
        """
        readings = count()
        self.stopwatch_ns = lambda: next(readings) * step_ns
        self.restart()

    def connect(self, port: int = PORT) -> RawClient:
        """Opens a client connection and waits until it is established."""
        raw = self.connect_soon(port)
        self.simulation.run_for(20)
        return raw

    def connect_soon(self, port: int = PORT) -> RawClient:
        """Starts opening a client connection, without advancing simulated time."""
        raw = RawClient(self.simulation)
        self._client_world.connect(HOST, port, raw)
        return raw

    def logged(self, text: str) -> bool:
        """Whether any log line contains `text`."""
        return any(text in line for line in self.world.lines)


def slow(**settings: str) -> tuple[SingleNode, RawClient]:
    """Returns a simulated node on which code appears slow, because its duration clock advances 1 ms per
    reading, and a client connected to it.
    """
    single = SingleNode(**settings)
    single.restart_slow(1_000_000)
    return single, single.connect()


def fill(raw: RawClient, count: int, *more: bytes) -> None:
    """Writes `count` keys. `more` holds extra SET options."""
    for number in range(count):
        raw.send(encode_command([b"SET", b"%d" % number, b"v", *more]), wait_ms=0)
    raw.take(100)
