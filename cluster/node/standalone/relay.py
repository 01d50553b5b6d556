"""standalone-port while no database is spread: relays clients to the primary, until that changes.

Only a node that serves as the primary accepts a tunnel, and it never relays what arrives in one. Nodes that
disagree about the primary therefore cannot form a loop: their clients just wait.

A request whose client has timed out during a stall must not run late. The relay checks for that at the end of
each batch, just before it sends, because the batch's own fsync may be the stall.
"""

from __future__ import annotations

from itertools import islice
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.standalone.client import StandaloneClient
from starling.cluster.node.standalone.departures import disconnect
from starling.cluster.node.standalone.handshake import RelayEnd, Route, silence_ms
from starling.cluster.node.standalone.port import RETRY_MS, StandalonePort
from starling.cluster.node.standalone.tunnel import PING, Accept, Address
from starling.cluster.node.world import Endpoint
from starling.cluster.spec.client_origin import ClientOrigin

_PUT_OFF: Final = "it is in a failover or has no in-sync replica yet"
_DISTRUSTED: Final = "it no longer trusts this node"
_STANDALONE: Final = ClientOrigin(is_standalone=True)
_STANDALONE_TLS: Final = _STANDALONE._replace(by_tls=True)


def _needs_primary(origin: ClientOrigin) -> bool:
    is_routed = origin.router is not None or origin.stream is not None
    return origin.is_standalone and not (origin.by_replica_port or is_routed)


class RelayPort(StandalonePort):
    """Serves the port's clients if this node is the primary, and relays them if another is."""

    def __init__(self, clients: Clients, core: Core) -> None:
        super().__init__(clients, core)
        self._outgoing: RelayEnd | None = None
        self._draining: list[RelayEnd] = []
        """Earlier tunnels to the same primary, which stay open until their clients have left."""
        self._next_attempt_ms = 0
        self._has_clients = False
        """Whether this node has served a client as the primary since it last disconnected them all."""
        self._failure = ""
        """Why the primary has not accepted the last client that was offered to it."""

    # Who the primary is

    def _is_primary(self) -> bool:
        """Whether this node can serve requests, so that none would get MOVED, CLUSTERDOWN or READONLY."""
        core, server = self._core, self._server
        is_owner = core.is_ok and core.owners[0] is core.me
        return is_owner and server.replication.primary is None and not server.loading

    def _admits(self) -> bool:
        """Whether this node takes new clients. They wait while it hands over its role, and after an election
        until it can acknowledge writes.
        """
        core, server = self._core, self._server
        is_new = server.lacks_in_sync_replicas and core.agreed_in_sync is None
        is_leaving = core.is_failing_over or server.is_paused_for("shutdown")
        return self._is_primary() and core.shared.is_current and not (is_new or is_leaving)

    def _route(self) -> Route | None:
        """Returns the way to the primary, or None unless that is another node and seems alive."""
        owner = self._core.owners[0]
        if owner is None or owner is self._core.me or owner.seems_down():
            return None
        if not owner.relay_key:
            return None
        return Route(owner.host, owner.bus_port, owner.relay_key, self._options.tls_cluster)

    def primary_changed(self) -> None:
        """Disconnects the clients of a node that is no longer the primary. It must be called before their
        blocked and postponed requests are retried, which would be answered with a redirect.
        """
        if not self._is_primary():
            if self._has_clients:
                self._has_clients = False
                plain = [each for each in self._clients if _needs_primary(each.session.origin)]
                disconnect(self.world, plain, answers=False)
            for end in self._incoming:
                if end.tunnel and not (end.entry_id or end.tunnel.streams) and end.tunnel.link.is_flushed():
                    end.abort()
        self._drop_outdated_tunnels()

    def _drop_outdated_tunnels(self) -> None:
        route = self._route()
        if self._outgoing is not None and (self._outgoing.route != route or self._server.is_sharded):
            self._drain_outgoing()
        owner, ends, self._draining = self._core.owners[0], self._draining, []
        for end in ends:
            if not (end.tunnel and end.tunnel.streams) or owner is None or owner.seems_down():
                end.abort()
            elif route and (route.host, route.bus_port) == (end.route.host, end.route.bus_port):
                self._draining.append(end)
            else:
                end.tunnel.retire()  # The former primary's last replies may be under way.

    def _drain_outgoing(self) -> None:
        if self._outgoing is not None:
            self._draining.append(self._outgoing)
            self._outgoing, self._failure = None, ""
            self._time_out()

    def _is_primary_slow(self) -> bool:
        return self._outgoing is not None and not (self._outgoing.is_closed or self._failure)

    def reauthenticate(self) -> None:
        super().reauthenticate()
        self._drain_outgoing()

    def tick(self) -> None:
        super().tick()
        for outgoing in (self._outgoing, *self._draining):
            if outgoing is not None and outgoing.tunnel is not None:
                outgoing.tunnel.signal(0, PING)

    # New connections

    def accept(self, *, by_tls: bool) -> Endpoint:
        # The role may change during a TLS handshake.
        if not (by_tls or self._server.is_sharded) and self._admits():
            return self._plain_connection(_STANDALONE)
        return super().accept(by_tls=by_tls)

    def _plain_connection(self, origin: ClientOrigin) -> ClientConnection:
        self._has_clients = True
        return ClientConnection(self._clients, origin)

    def _acceptor(self, entry_id: str) -> Accept | None:
        return (
            self._relayed_connection
            if self._is_primary() and not (entry_id or self._server.is_sharded)
            else None
        )

    def _relayed_connection(self, by_tls: bool, _path: tuple[Address, ...]) -> Endpoint | None:
        if self._server.is_sharded or not self._admits():
            return None
        return self._plain_connection(_STANDALONE._replace(by_tls=by_tls, is_relayed=True))

    def _serve_here(self, client: StandaloneClient) -> None:
        client.serve_here(self._plain_connection(_STANDALONE_TLS if client.by_tls else _STANDALONE))

    def accepted(self, client: StandaloneClient) -> None:
        self._failure = ""
        super().accepted(client)

    def returned(self, client: StandaloneClient) -> None:
        super().returned(client)
        self._failure = self._failure or f"{_DISTRUSTED}, or {_PUT_OFF}"

    # Waiting for a primary

    def _dispatch(self) -> None:
        super()._dispatch()
        if (
            self._unoffered
            and not self._server.is_sharded
            and (end := self._connect()) is not None
            and end.tunnel is not None
        ):
            # Thousands of offers per retry would delay the failover that they wait for, so one probes first.
            probes = int(len(self._unoffered) == len(self._waiting))
            for client in list(islice(self._unoffered, probes if self._failure else None)):
                del self._unoffered[client]
                if client.by_tls and not end.route.by_tls:
                    client.refuse(b"-NOROUTE A TLS client cannot be relayed, because tls-cluster is off\r\n")
                else:
                    client.offer(end.tunnel)

    def _connect(self) -> RelayEnd | None:
        """Returns the connection to the primary, and opens it if necessary."""
        self._drop_outdated_tunnels()
        if self._outgoing is not None and self._outgoing.is_closed:
            self._failure = self._outgoing.reason or f"{_DISTRUSTED}, or it does not act as the primary"
            self._outgoing = None
        if self._outgoing is None and self.world.now_ms() >= self._next_attempt_ms:
            route = self._route()
            if route is not None:
                self._next_attempt_ms = self.world.now_ms() + RETRY_MS
                self._outgoing = RelayEnd(self.world, route, silence_ms(self._options), self._dispatch)
        return self._outgoing

    def _why_unavailable(self) -> str:
        core, route = self._core, self._route()
        if route is not None:
            reason = (
                f"{route.host}:{route.bus_port} does not accept the relay: {self._failure or 'no answer'}"
            )
        elif self._server.loading:
            reason = "this node is loading its data"
        elif core.owners[0] is None:
            reason = "this node has not joined a cluster"
        elif self._is_primary() and not core.shared.is_current:
            reason = f"this node may lack shared changes, and waits for {core.shared.waits_for}"
        elif self._is_primary():
            reason = f"this node is the primary, but {_PUT_OFF}"
        elif core.owners[0] is core.me:
            reason = "this node is not confirmed as the primary by a majority"
        else:
            reason = "the primary is unreachable and has not been replaced"
        return reason
