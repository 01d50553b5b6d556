"""standalone-port with spread databases: accepts clients as their entry node, and streams as an owner."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.node.clients.addresses import is_local
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.standalone.client import StandaloneClient
from starling.cluster.node.standalone.departures import Departures
from starling.cluster.node.standalone.relay import RelayPort
from starling.cluster.node.standalone.routing.calls import Caller
from starling.cluster.node.standalone.routing.client import RoutedClient, RoutedClients
from starling.cluster.node.standalone.routing.index_offers import IndexOffers
from starling.cluster.node.standalone.routing.tunnels import Tunnels
from starling.cluster.node.standalone.tunnel import Accept, Address
from starling.cluster.node.world import Endpoint
from starling.cluster.server.node_calls import NodeCalls
from starling.cluster.session.session import Session
from starling.cluster.spec.client_origin import ClientOrigin, StreamState

_TICK_MS: Final = 1000


class RoutingPort(RelayPort):
    """Routes new clients while a database is spread, and otherwise relays them.

    A node without the port has no relay key until it needs one, so unused routing costs no bus traffic.
    """

    def __init__(self, clients: Clients, core: Core) -> None:
        self._tunnels = Tunnels(clients, core, partial(self._connection_for, is_loopback=True))
        self._routed = RoutedClients(self._tunnels, self._need_key)
        self._callers: dict[Session, Caller] = {}
        self._offers = IndexOffers(self._tunnels, self._need_key)
        clients.server.buffers.tunnel_bytes = self._tunnels.unsent_bytes
        self.departures = Departures(clients, core)
        super().__init__(clients, core)
        self._checked_ms = self.world.now_ms()

    def reset_statistics(self) -> None:
        super().reset_statistics()
        self._tunnels.timeouts = 0

    def info_fields(self, section: str) -> dict[str, str | int]:
        if not (self._core.settings.relay_key or self._options.has_standalone_port()):
            return {}
        fields = super().info_fields(section)
        if section == "clients":
            fields["relay_connections"] = len(self._relayed) + len(self._routed.connected)
        elif section == "stats":
            fields["relay_wait_timeouts"] = self._timeouts + self._tunnels.timeouts
        return fields

    def primary_changed(self) -> None:
        super().primary_changed()
        self.departures.slots_changed()
        self._tunnels.drop_outdated()
        self._routed.check_caches()

    def spread_changed(self) -> None:
        """A routed client can stay when the databases become whole."""
        if self._server.is_sharded:
            self.departures.begin()
        self.primary_changed()

    def reauthenticate(self) -> None:
        if self._core.settings.relay_key:
            super().reauthenticate()
            self._tunnels.retire()

    def _need_key(self) -> None:
        if not self._core.settings.relay_key:
            super().reauthenticate()

    def tick(self) -> None:
        super().tick()
        if not self._server.is_sharded:
            self._need_key()  # A relay does not ask for it.
        self._tunnels.ping()
        self._check_entry_nodes()
        self._check_subscribers()
        self._routed.links.tick()
        self._offers.tick()
        for session, caller in list(self._callers.items()):
            if caller.is_unused() or session.id not in self._clients.connections:
                self._callers.pop(session).close()

    # As the entry node

    def call_nodes(self, session: Session, calls: NodeCalls, done: Callable[[], None]) -> None:
        if session not in self._callers:
            self._need_key()
            self._callers[session] = Caller(
                self._tunnels, session, self._clients.connections[session.id].link
            )
        self._callers[session].call(calls, done)

    def _check_subscribers(self) -> None:
        """After a long silence, the nodes that have dropped messages may be gone."""
        now_ms, publications = self.world.now_ms(), self._server.publications
        if not self._core.voters.let_me_serve():
            publications.disconnect_routed(now_ms)
        elif now_ms - self._checked_ms > _TICK_MS + self._options.cluster_node_timeout:
            publications.disconnect_routed(self._checked_ms + _TICK_MS)
        self._checked_ms = now_ms
        publications.check_losses()

    def _admits(self) -> bool:
        return not self._why_unavailable() if self._server.is_sharded else super()._admits()

    def _why_unavailable(self) -> str:
        core = self._core
        if not self._server.is_sharded:
            return super()._why_unavailable()
        if not core.members.primary_ids or core.management.is_founding:
            return "this node has not joined a cluster"
        if not core.management.is_managed:
            return "standalone-port needs a self-managing cluster, so set cluster-shards"
        if not core.voters.let_me_serve():
            return "this node cannot reach a majority of the primaries"
        if not core.shared.is_current:
            return f"this node may lack shared changes, and waits for {core.shared.waits_for}"
        return ""

    def accept_reader(self, origin: ClientOrigin) -> Endpoint:
        """Returns the handler for a new connection to standalone-replica-port."""
        if not self._server.is_sharded:
            return ClientConnection(self._clients, origin)
        self._need_key()
        return ClientConnection(self._clients, origin, RoutedClient(self._routed))

    def _serve_here(self, client: StandaloneClient) -> None:
        if not self._server.is_sharded:
            super()._serve_here(client)
            return
        self._need_key()
        self._relayed_total += 1
        origin = ClientOrigin(by_tls=client.by_tls, is_standalone=True)
        client.serve_here(ClientConnection(self._clients, origin, RoutedClient(self._routed)))

    # As an owner

    def accept_tunnel(self) -> Endpoint:
        self._need_key()
        return super().accept_tunnel()

    def _acceptor(self, entry_id: str) -> Accept | None:
        return self._connection_for if entry_id else super()._acceptor(entry_id)

    def _check_entry_nodes(self) -> None:
        """Closes the tunnels of removed members."""
        for end in self._incoming:
            if end.entry_id and end.entry_id not in self._core.peers:
                end.abort()

    def _connection_for(
        self, by_tls: bool, path: tuple[Address, ...], *, is_loopback: bool = False
    ) -> Endpoint:
        stream = StreamState(is_local=all(map(is_local, path)), is_loopback=is_loopback)
        origin = ClientOrigin(by_tls=by_tls, is_standalone=True, is_relayed=True, stream=stream)
        connection = ClientConnection(self._clients, origin)
        connection.on_closed = self._stream_closed
        self._clients.stream_count += 1
        return connection

    def _stream_closed(self) -> None:
        self._clients.stream_count -= 1
