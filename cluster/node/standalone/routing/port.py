"""standalone-port of a sharded cluster: accepts clients as their entry node, and streams as an owner."""

from __future__ import annotations

from functools import partial

from starling.cluster.core.core import Core
from starling.cluster.node.clients.addresses import is_local
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.standalone.client import StandaloneClient
from starling.cluster.node.standalone.port import StandalonePort
from starling.cluster.node.standalone.routing.client import RoutedClient, RoutedClients
from starling.cluster.node.standalone.routing.tunnels import Tunnels
from starling.cluster.node.standalone.tunnel import Address
from starling.cluster.node.world import Endpoint
from starling.cluster.session.session import Kind
from starling.cluster.spec.client_origin import ClientOrigin, StreamState


class RoutingPort(StandalonePort):
    """A node without the port has no relay key until it needs one, so unused routing costs no bus traffic."""

    def __init__(self, clients: Clients, core: Core) -> None:
        self._tunnels = Tunnels(clients, core, partial(self._connection_for, is_loopback=True))
        self._routed = RoutedClients(clients, self._tunnels)
        clients.server.buffers.routed_bytes = self._routed.memory_bytes
        super().__init__(clients, core)

    def reset_statistics(self) -> None:
        super().reset_statistics()
        self._tunnels.timeouts = 0

    def info_fields(self, section: str) -> dict[str, str | int]:
        if not (self._core.settings.relay_key or self._options.has_standalone_port()):
            return {}
        fields = super().info_fields(section)
        if section == "clients":
            fields["relay_connections"] = len(self._routed.connected)
        elif section == "stats":
            fields["relay_wait_timeouts"] = self._timeouts + self._tunnels.timeouts
        return fields

    def primary_changed(self) -> None:
        self._tunnels.drop_outdated()

    def reauthenticate(self) -> None:
        if self._core.settings.relay_key:
            super().reauthenticate()
            self._tunnels.retire()

    def _need_key(self) -> None:
        if not self._core.settings.relay_key:
            super().reauthenticate()

    def tick(self) -> None:
        super().tick()
        self._tunnels.ping()
        is_isolated = not self._core.voters.can_reach_majority()
        for client in list(self._routed.connected):
            client.tick()
            if is_isolated and client.session.kind is Kind.PUBSUB:
                client.session.close()  # It would miss messages without noticing.

    # As the entry node

    def _admits(self) -> bool:
        return not self._why_unavailable()

    def _why_unavailable(self) -> str:
        core = self._core
        if not core.members.primary_ids or core.management.is_founding:
            return "this node has not joined a cluster"
        if not core.management.is_managed:
            return "standalone-port needs a self-managing cluster, so set cluster-shards"
        if not core.voters.can_reach_majority():
            return "this node cannot reach a majority of the primaries"
        if not core.shared.is_current:
            return f"this node may lack shared changes, and waits for {core.shared.waits_for}"
        return ""

    def _serve_here(self, client: StandaloneClient) -> None:
        self._need_key()
        self._relayed_total += 1
        client.serve_here(RoutedClient(self._routed, client.by_tls))

    # As an owner

    def accept_tunnel(self) -> Endpoint | None:
        if not self._core.management.is_managed:
            return None
        self._need_key()
        return super().accept_tunnel()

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
