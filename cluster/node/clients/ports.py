"""Where clients connect: every address of `bind` at `port` and, by TLS, at `tls-port`; and a unix socket.
Those who watch the node come by HTTP, to `metrics-port`.
"""

from __future__ import annotations

import contextlib
import errno
from collections.abc import Callable
from typing import Literal, NamedTuple

from starling.cluster.node.log import Log
from starling.cluster.node.world import Endpoint, Listener, World
from starling.cluster.spec.options import Options

_NO_SUCH_ADDRESS = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT, errno.EPROTONOSUPPORT, errno.ENOENT)

_REFUSALS = {
    "bind": "Failed to bind to specified addresses.",
    "port": "Unable to listen on this port. Check server logs.",
    "tls-port": "Unable to listen on this port. Check server logs.",
    "metrics-port": "Unable to listen on this port. Check server logs.",
}

Way = Literal["TCP", "TLS", "HTTP"]
"""How one speaks to a port."""


class Place(NamedTuple):
    """`address` is a word of `bind`."""

    address: str
    port: int
    way: Way


class StartError(Exception):
    """The node cannot start; str() is the log line that says why."""


class ClientPorts:
    """The listeners for clients."""

    def __init__(
        self, world: World, options: Options, log: Log, acceptor: Callable[[Way], Callable[[], Endpoint]]
    ) -> None:
        """`acceptor` gives what is called for each connection to a port that is about to be opened."""
        self._world = world
        self._options = options
        self._log = log
        self._acceptor = acceptor
        self._listeners: dict[Place, Listener] = {}
        self._unix: Listener | None = None

    def open(self) -> None:
        """Listens. Raises StartError; close() is then still to be called."""
        options = self._options
        if not (options.port or options.tls_port or options.unixsocket):
            raise StartError("Configured to not listen anywhere, exiting.")
        for ports in self._wanted():
            opened: dict[Place, Listener] = {}
            for place in ports:
                opened |= self._listen(place)
            self._listeners |= opened
            if not opened:
                raise _failed(ports[0])
        if options.unixsocket:
            try:
                self._unix = self._world.listen_unix(
                    options.unixsocket, options.unixsocketperm, self._acceptor("TCP")
                )
            except OSError as error:
                raise StartError(f"Failed opening Unix socket: bind: {error.strerror}") from error

    def _wanted(self) -> list[list[Place]]:
        """For each port all the places where it is wanted."""
        options = self._options
        ports: dict[Way, int] = {"TCP": options.port, "TLS": options.tls_port, "HTTP": options.metrics_port}
        return [
            [Place(address, port, way) for address in options.bind] for way, port in ports.items() if port
        ]

    def move(self, directive: str) -> None:
        """Listens where the ports' directives and `bind` say now, and no longer where they said before.

        What is not wanted any more is let go of first: a wildcard has the port of each single address. Raises
        OSError, as the `directive` that was changed has it; then all is as before.
        """
        wanted = {place for places in self._wanted() for place in places}
        before = self._listeners.keys() - wanted
        for place in before:
            self._listeners.pop(place).close()
        opened: dict[Place, Listener] = {}
        try:
            for place in sorted(wanted - self._listeners.keys()):
                opened |= self._listen(place)
            if wanted and not opened and not self._listeners:
                raise StartError("none of these addresses is here")
        except StartError as error:
            for listener in opened.values():
                listener.close()
            for place in sorted(before):
                with contextlib.suppress(StartError):  # it is in the log
                    self._listeners |= self._listen(place)
            raise OSError(_REFUSALS[directive]) from error
        self._listeners |= opened

    def close(self) -> None:
        """Nobody can connect any more."""
        for listener in self._listeners.values():
            listener.close()
        self._listeners.clear()
        if self._unix is not None:
            self._unix.close()
            self._unix = None

    def _listen(self, place: Place) -> dict[Place, Listener]:
        """One address of `bind`; one that begins with a minus may be missing. Raises StartError."""
        address, port, way = place
        host = address.removeprefix("-")
        try:
            listener = self._world.listen(
                host,
                port,
                self._acceptor(way),
                backlog=self._options.tcp_backlog,
                tls="clients" if way == "TLS" else None,
                kind="metrics" if way == "HTTP" else "clients",
            )
        except OSError as error:
            if host != address and error.errno in _NO_SUCH_ADDRESS:
                return {}
            self._log(
                "warning",
                f"Warning: Could not create server TCP listening socket {host}:{port}: bind: "
                f"{error.strerror}",
            )
            raise _failed(place) from error
        return {place: listener}


def _failed(place: Place) -> StartError:
    return StartError(f"Failed listening on port {place.port} ({place.way}), aborting.")
