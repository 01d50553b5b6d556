"""The listening sockets for clients: each configured port on every `bind` address, and the Unix socket."""

from __future__ import annotations

import contextlib
import errno
from collections.abc import Callable
from typing import Literal, NamedTuple

from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Endpoint, Listener, World
from starling.cluster.spec.options import ServerOptions

_NO_SUCH_ADDRESS = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT, errno.EPROTONOSUPPORT, errno.ENOENT)


class PortService(NamedTuple):
    """The protocol spoken on a port, and whether the port is for clients outside the cluster's network."""

    protocol: Literal["TCP", "TLS", "HTTP"]
    is_external: bool = False
    is_standalone: bool = False
    is_replica_port: bool = False
    is_sentinel: bool = False


PORT_DIRECTIVES = (
    "port",
    "tls-port",
    "metrics-port",
    "cluster-external-port",
    "cluster-external-tls-port",
    "standalone-port",
    "standalone-tls-port",
    "standalone-replica-port",
    "standalone-replica-tls-port",
    "sentinel-port",
    "sentinel-tls-port",
)


class ListenAddress(NamedTuple):
    """One address and port to listen on. `address` is an entry of the `bind` directive, where a leading "-"
    marks it as optional.
    """

    address: str
    port: int
    kind: PortService


class StartError(Exception):
    """The node cannot start. The message is the log line that gives the reason."""


class ClientPorts:
    """Opens and closes the listening sockets for clients, and rebinds them after CONFIG SET."""

    def __init__(
        self,
        world: World,
        options: ServerOptions,
        log: Log,
        acceptor: Callable[[PortService], Callable[[], Endpoint]],
    ) -> None:
        """The `acceptor` callback takes the kind of a port, and returns a factory that creates the handler
        for each new connection on that port.
        """
        self._world = world
        self._options = options
        self._log = log
        self._acceptor = acceptor
        self._listeners: dict[ListenAddress, Listener] = {}
        self._unix: Listener | None = None

    def open(self) -> None:
        """Opens all listeners. Raises StartError, after which the caller must still call close()."""
        options = self._options
        if not ((options.bind and (options.port or options.tls_port)) or options.unixsocket):
            raise StartError("Configured to not listen anywhere, exiting.")
        if conflict := options.standalone_conflict():
            raise StartError(conflict)
        for ports in self._wanted():
            opened: dict[ListenAddress, Listener] = {}
            for target in ports:
                opened |= self._listen(target)
            self._listeners |= opened
            if not opened:
                raise _failed(ports[0])
        if options.unixsocket:
            try:
                self._unix = self._world.listen_unix(
                    options.unixsocket, options.unixsocketperm, self._acceptor(PortService("TCP"))
                )
            except OSError as error:
                raise StartError(f"Failed opening Unix socket: bind: {error.strerror}") from error

    def _wanted(self) -> list[list[ListenAddress]]:
        """Returns the configured listening addresses, grouped by port."""
        options = self._options
        ports = {
            PortService("TCP"): options.port,
            PortService("TLS"): options.tls_port,
            PortService("HTTP"): options.metrics_port,
            PortService("TCP", is_external=True): options.cluster_external_port,
            PortService("TLS", is_external=True): options.cluster_external_tls_port,
            PortService("TCP", is_standalone=True): options.standalone_port,
            PortService("TLS", is_standalone=True): options.standalone_tls_port,
            PortService("TCP", is_replica_port=True): options.standalone_replica_port,
            PortService("TLS", is_replica_port=True): options.standalone_replica_tls_port,
            PortService("TCP", is_sentinel=True): options.sentinel_port,
            PortService("TLS", is_sentinel=True): options.sentinel_tls_port,
        }
        return [
            [ListenAddress(address, port, kind) for address in options.bind]
            for kind, port in ports.items()
            if port and options.bind
        ]

    def move(self, directive: str) -> None:
        """Rebinds the listening sockets after CONFIG SET has changed `directive`, which is `bind` or a port.

        Obsolete sockets are closed first, because a wildcard address conflicts with every specific address on
        the same port. On failure, restores the old sockets and raises OSError with the error text for CONFIG
        SET.
        """
        wanted = {target for targets in self._wanted() for target in targets}
        before = self._listeners.keys() - wanted
        for target in before:
            self._listeners.pop(target).close()
        opened: dict[ListenAddress, Listener] = {}
        try:
            for target in sorted(wanted - self._listeners.keys()):
                opened |= self._listen(target)
            if wanted and not opened and not self._listeners:
                raise StartError("none of the bind addresses exists on this host")
        except StartError as error:
            for listener in opened.values():
                listener.close()
            for target in sorted(before):
                with contextlib.suppress(StartError):  # _listen() has logged the error.
                    self._listeners |= self._listen(target)
            if directive == "bind":
                raise OSError("Failed to bind to specified addresses.") from error
            raise OSError("Unable to listen on this port. Check server logs.") from error
        self._listeners |= opened

    def close(self) -> None:
        """Closes all listeners. Established connections stay open."""
        for listener in self._listeners.values():
            listener.close()
        self._listeners.clear()
        if self._unix is not None:
            self._unix.close()
            self._unix = None

    def _listen(self, target: ListenAddress) -> dict[ListenAddress, Listener]:
        """Listens on one address. An address that starts with "-" is skipped if the host does not have it.
        Raises StartError.
        """
        address, port, kind = target
        host = address.removeprefix("-")
        try:
            listener = self._world.listen(
                host,
                port,
                self._acceptor(kind),
                backlog=self._options.tcp_backlog,
                tls="clients" if kind.protocol == "TLS" else None,
                kind="metrics" if kind.protocol == "HTTP" else "sentinel" if kind.is_sentinel else "clients",
            )
        except OSError as error:
            if host != address and error.errno in _NO_SUCH_ADDRESS:
                return {}
            self._log(
                "warning",
                f"Warning: Could not create server TCP listening socket {host}:{port}: bind: "
                f"{error.strerror}",
            )
            raise _failed(target) from error
        return {target: listener}


def _failed(target: ListenAddress) -> StartError:
    return StartError(f"Failed listening on port {target.port} ({target.kind.protocol}), aborting.")
