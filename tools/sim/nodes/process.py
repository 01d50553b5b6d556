"""Runs blocking client code, such as the real admin tools, as a process of the simulation.

The code runs in a greenlet. While it does, the `socket`, `time` and `ThreadPoolExecutor` that tools.admin
sees are replaced by simulated ones, whose blocking calls switch back to the simulation.
"""

from __future__ import annotations

import socket
import sys
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from contextlib import nullcontext
from functools import cache, partial
from types import ModuleType, SimpleNamespace
from typing import Any

from greenlet import getcurrent, greenlet

from starling.cluster.node.world import Link
from starling.tools.lib.client.connection import Address
from starling.tools.sim.nodes.cluster import SimCluster
from starling.tools.sim.nodes.network import SimEndpoint, SimLink

_THREADS_TIMEOUT_S = 86_400

Tap = Callable[[str, bytes], None]
"""A callback that observes a simulated client's traffic. It gets the server's IP address, and the bytes about
to be sent or just received.
"""


class Killed(BaseException):
    """Raised inside a simulated client process that was killed, to unwind its stack."""


class SimProcess:
    """A simulated client process that runs the blocking function `body`, such as an admin tool, in virtual
    time.

    `body` starts with the simulation's next event. Its exceptions propagate out of Simulation.step(). The
    class implements network.SocketOwner.
    """

    def __init__(self, cluster: SimCluster, host: str, body: Callable[[SimProcess], object]) -> None:
        self.host = host
        self.links: list[SimLink] = []
        self.alive = True
        self.network = cluster.network
        self.before_send: Tap | None = None
        self.after_receive: Tap | None = None
        self._simulation = simulation = cluster.simulation
        self._greenlet = greenlet(partial(self._main, body))
        self._stand_ins = {
            "time": SimpleNamespace(
                monotonic=lambda: simulation.now_us / 1e6, thread_time=lambda: 0.0, sleep=self.sleep
            ),
            "socket": SimpleNamespace(
                **vars(socket)
                | {"create_connection": partial(SimSocket, self), "getaddrinfo": _numeric_address}
            ),
            "ThreadPoolExecutor": lambda _: nullcontext(SimpleNamespace(map=self._map)),
        }
        simulation.at(simulation.now_us, host, "start", self.wake)

    def _main(self, body: Callable[[SimProcess], object]) -> None:
        try:
            body(self)
        except Killed:
            if self.alive:
                raise RuntimeError("a process has used the socket of a process that has exited") from None
        finally:
            self._end()

    def _end(self) -> None:
        self.alive = False
        for link in self.links:
            link.owner_died()

    def kill(self) -> None:
        """Kills the process like kill -9: its connections close, and its cleanup code cannot send
        anything.
        """
        self._end()
        if getcurrent() is self._greenlet:
            raise Killed
        self.wake()

    def run(self, action: Callable[[], None]) -> None:
        if self.alive:
            action()

    def wake(self) -> None:
        """Resumes the simulated process's code until it blocks again, with simulated `socket` and `time`
        modules in place.
        """
        if self._greenlet.dead:
            return
        self._greenlet.parent = getcurrent()
        replaced = [(module, name, getattr(module, name)) for module, name in _imports(len(sys.modules))]
        for module, name, _ in replaced:
            setattr(module, name, self._stand_ins[name])
        try:
            self._greenlet.switch()
        finally:
            for module, name, original in replaced:
                setattr(module, name, original)

    def wait(self, is_ready: Callable[[], bool], timeout_s: float) -> bool:
        """Blocks the simulated process until `is_ready()` is true, checking each time the process is woken,
        for example by socket data. Returns False on timeout.
        """
        simulation = self._simulation
        end_us = simulation.now_us + int(timeout_s * 1e6)
        timer = simulation.at(end_us, self.host, "timeout", self.wake)
        while self.alive and not is_ready() and simulation.now_us < end_us:
            getcurrent().parent.switch()
        timer.cancel()
        if not self.alive:
            raise Killed
        return is_ready()

    def sleep(self, duration_s: float) -> None:
        """Blocks for `duration_s` of simulated time."""
        self.wait(lambda: False, duration_s)

    def _map(self, function: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
        """Runs the calls concurrently, as a thread pool does, so that their timeouts do not add up."""

        def call(item: Any, result: Future[Any]) -> None:
            try:
                result.set_result(function(item))
            except (Exception, Killed) as error:
                result.set_exception(error)

        def advance() -> bool:
            for thread in threads:
                if not thread.dead:
                    thread.switch()
            return all(thread.dead for thread in threads)

        calls = [(item, Future[Any]()) for item in items]
        threads = [greenlet(partial(call, *each)) for each in calls]
        try:
            self.wait(advance, _THREADS_TIMEOUT_S)
        except Killed:
            advance()
            raise
        return [result.result(timeout=0) for _, result in calls]


class SimSocket(SimEndpoint):
    """A stand-in for a blocking `socket.socket`, through which the admin client uses the simulated network.

    The network reports events to it by calling connected(), received() and closed().
    """

    def __init__(self, process: SimProcess, address: Address, timeout: float) -> None:
        """Connects to `address`. Raises ConnectionRefusedError on any failure, even a timeout, so that
        callers know that no command was sent.
        """
        self._process = process
        self._address = address
        self._timeout_s = timeout
        self._data = b""
        if not process.alive:
            raise Killed
        process.network.connect(process, address, self, int(timeout * 1000))
        if not process.wait(lambda: self._link is not None or self._ended, timeout) or self._link is None:
            self.close()
            raise ConnectionRefusedError("no connection")

    def settimeout(self, timeout_s: float) -> None:
        self._timeout_s = timeout_s

    def setsockopt(self, *_option: int) -> None:
        """Does nothing, because simulated sockets have no options."""

    def sendall(self, data: bytes) -> None:
        process = self._process
        if process.alive and process.before_send is not None:
            process.before_send(self._address[0], data)
        if not process.alive:
            raise Killed
        assert self._link is not None
        self._link.write(data)

    def shutdown(self, how: int) -> None:
        """Supports only the half-close."""
        assert how == socket.SHUT_WR
        assert isinstance(self._link, SimLink)
        self._link.end()

    def recv(self, _size: int) -> bytes:
        if not self._process.wait(lambda: bool(self._data) or self._ended, self._timeout_s):
            raise TimeoutError
        data, self._data = self._data, b""
        if self._process.after_receive is not None:
            self._process.after_receive(self._address[0], data)
        return data

    def close(self) -> None:
        self._ended = True
        super().close()

    def connected(self, link: Link) -> None:
        self._link = link
        if self._ended:
            link.close()
        self._process.wake()

    def received(self, data: bytes) -> None:
        self._data += data
        self._process.wake()

    def closed(self, _reason: str) -> None:
        self._ended = True
        self._process.wake()


def _numeric_address(host: str, port: int, **_hints: int) -> list[tuple[Address]]:
    """A stand-in for socket.getaddrinfo that returns the address unchanged: simulated clients use only IP
    addresses.
    """
    return [((host, port),)]


_LIBRARIES = (
    "console client nodes monitoring settings health autopilot migration members archiver bulk.reading"
)
_SIMULATED_TOOLS = ("starling.tools.admin.", *(f"starling.tools.lib.{each}." for each in _LIBRARIES.split()))


@cache
def _imports(_modules_loaded: int) -> list[tuple[ModuleType, str]]:
    """Finds the admin tool modules that import something with a simulated version, so that it can be patched
    in. Returns pairs of (module, imported name).

    The result is cached. `_modules_loaded` is only the cache key, so that the search is repeated after a new
    import.
    """
    admin = [module for name, module in sys.modules.items() if name.startswith(_SIMULATED_TOOLS)]
    names = "socket", "time", "ThreadPoolExecutor"
    return [(module, name) for module in admin for name in names if hasattr(module, name)]
