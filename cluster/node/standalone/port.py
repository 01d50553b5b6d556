"""Decides where the clients of standalone-port go, and disconnects them when the primary changes.

Only a node that serves as the primary accepts a tunnel, and it never relays what arrives in one. Nodes that
disagree about the primary therefore cannot form a loop: their clients just wait.
"""

from __future__ import annotations

from functools import partial
from itertools import islice
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.node.clients.addresses import PROTECTED_MODE_ERROR, is_local
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.standalone.client import StandaloneClient
from starling.cluster.node.standalone.handshake import KEY_BYTES, PrimaryEnd, RelayEnd, Route
from starling.cluster.node.standalone.tunnel import PING
from starling.cluster.node.world import Endpoint, Timer
from starling.cluster.server.client_info import ClientCounts
from starling.cluster.spec.client_origin import ClientOrigin

_RETRY_MS: Final = 25
_ENDED_WAIT_MS: Final = 1000
"""The longest wait of a client that has shut down its sending side. It has probably given up, so its requests
must not run much later.
"""
_HANDSHAKES_MAX: Final = 64
_SILENCE_MIN_MS: Final = 5000
_PUT_OFF: Final = "it is in a failover or has no in-sync replica yet"
_DISTRUSTED: Final = "it no longer trusts this node"
_STANDALONE: Final = ClientOrigin(is_standalone=True)


class StandalonePort:
    """Serves the port's clients if this node is the primary, relays them if another is, and holds them for
    `standalone-wait-ms` if none is.
    """

    def __init__(self, clients: Clients, core: Core) -> None:
        self.world = clients.host.world
        self._clients = clients
        self._server = clients.host.server
        self._options = clients.host.options
        self._core = core
        # These dicts are ordered sets, which keeps simulations reproducible.
        self._waiting: dict[StandaloneClient, None] = {}
        """The clients that no primary has accepted yet, oldest first."""
        self._unoffered: dict[StandaloneClient, None] = {}
        """Those of them that are not waiting for a primary's answer either."""
        self._relayed: dict[StandaloneClient, None] = {}
        self.unauthenticated: dict[StandaloneClient, None] = {}
        """The relayed clients that have yet to authenticate, oldest first."""
        self.world.expendable.append(self.unauthenticated)
        self._outgoing: RelayEnd | None = None
        self._draining: list[RelayEnd] = []
        """Earlier tunnels to the same primary, which stay open until their clients have left."""
        self._member_ids = core.members.ids
        self._incoming: list[PrimaryEnd] = []
        self._timer: Timer | None = None
        self._next_attempt_ms = 0
        self._failure = ""
        """Why the primary has not accepted the last client that was offered to it."""
        self.reset_statistics()

    def reset_statistics(self) -> None:
        self._relayed_total = self._timeouts = 0

    def info_fields(self, section: str) -> dict[str, str | int]:
        if section == "clients":
            return {
                "relayed_clients": ClientCounts(self._server).relayed,
                "relay_connections": len(self._relayed),
                "relay_waiting_connections": len(self._waiting),
            }
        if section == "stats":
            return {"total_relay_connections": self._relayed_total, "relay_wait_timeouts": self._timeouts}
        return {}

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
            self._close_incoming()
            for connection in self._clients:
                origin = connection.session.origin
                if origin.is_standalone and not origin.by_replica_port:
                    connection.abort()
        self._drop_outdated_tunnels()

    def _drop_outdated_tunnels(self) -> None:
        route = self._route()
        if self._outgoing is not None and self._outgoing.route != route:
            self._drain_outgoing()
        for end in self._draining:
            is_to_primary = route and (route.host, route.bus_port) == (end.route.host, end.route.bus_port)
            if not (is_to_primary and end.tunnel and end.tunnel.streams):
                end.abort()
        self._draining = [end for end in self._draining if not end.is_closed]

    def _drain_outgoing(self) -> None:
        if self._outgoing is not None:
            self._draining.append(self._outgoing)
            self._outgoing, self._failure = None, ""

    def reauthenticate(self) -> None:
        """Stops using the open tunnels for new clients, because the other end may no longer be trusted.
        Established clients stay connected, as direct ones do.

        Only members that the bus still accepts can fetch the new key. A replica replaces its key too,
        because it may become the primary.
        """
        self._core.replace_relay_key(self.world.now_ms(), self.world.secret(KEY_BYTES))
        self._drain_outgoing()

    def _revoke_removed_members(self) -> None:
        before, self._member_ids = self._member_ids, self._core.members.ids
        if before is not self._member_ids and set(before).difference(self._member_ids):
            self.reauthenticate()

    def tick(self) -> None:
        """Finds tunnels whose other end has vanished. Called once a second.

        A relay does not expect answers, because the primary may be running a slow command. Its pings make
        the kernel notice a lost connection.
        """
        self._revoke_removed_members()
        self.primary_changed()
        for outgoing in (self._outgoing, *self._draining):
            if outgoing is not None and outgoing.tunnel is not None:
                outgoing.tunnel.signal(0, PING)
        self._incoming = [end for end in self._incoming if not end.is_closed]
        for end in self._incoming:
            if end.tunnel is not None:
                # Counting ticks instead of time ignores the periods in which this node did not run.
                end.tunnel.silent_ticks += 1
                if end.tunnel.silent_ticks * 1000 > 2 * self._silence_ms():
                    end.abort()

    def _silence_ms(self) -> int:
        return max(self._options.cluster_node_timeout, _SILENCE_MIN_MS)

    def close(self) -> None:
        """Disconnects the waiting and relayed clients at shutdown."""
        for client in list(self._waiting):
            client.refuse(b"")
        for client in self._relayed:
            client.link.close()

    def _close_incoming(self) -> None:
        for end in self._incoming:
            end.abort()
        self._incoming.clear()

    # New connections

    def accept(self, *, by_tls: bool) -> Endpoint:
        """Returns the handler for a new connection to the port."""
        if not by_tls and self._admits():  # The role may change during a TLS handshake.
            return ClientConnection(self._clients, _STANDALONE)
        return StandaloneClient(self, by_tls)

    def accept_tunnel(self) -> Endpoint | None:
        """Returns the handler for a relay's connection to the bus port, or None to refuse it."""
        if not self._is_primary():
            return None
        self._incoming = [end for end in self._incoming if not end.is_closed]
        pending = [end for end in self._incoming if end.tunnel is None]
        if len(pending) >= _HANDSHAKES_MAX:
            pending[0].abort()
        key = self._core.settings.relay_key
        self._incoming.append(PrimaryEnd(self.world, key, partial(self._accept_stream, key)))
        return self._incoming[-1]

    def _accept_stream(self, proven_key: bytes, by_tls: bool) -> Endpoint | None:
        self._revoke_removed_members()
        if proven_key != self._core.settings.relay_key or not self._admits():
            return None
        return ClientConnection(self._clients, _STANDALONE._replace(by_tls=by_tls, is_relayed=True))

    def _serve_here(self, client: StandaloneClient) -> None:
        client.serve_here(ClientConnection(self._clients, _STANDALONE._replace(by_tls=client.by_tls)))

    def arrived(self, client: StandaloneClient) -> None:
        """Called when a client has connected."""
        if self._admits():
            self._serve_here(client)
        elif refusal := self._refusal(client):
            self._clients.refused += 1
            client.refuse(refusal)
        else:
            self._waiting[client] = self._unoffered[client] = None
            self._dispatch()

    def _refusal(self, client: StandaloneClient) -> bytes:
        """Returns the error for a client that is refused. It may replace an unauthenticated one instead."""
        if self._server.is_protected() and not is_local(client.link.peer_address):
            return PROTECTED_MODE_ERROR
        if len(self._waiting) + len(self._relayed) >= self._options.maxclients:
            if not self.unauthenticated:
                return self._clients.too_many_error(_STANDALONE)
            self._clients.refused += 1
            next(iter(self.unauthenticated)).abort()
        return b""

    def accepted(self, client: StandaloneClient) -> None:
        """Called when the primary has accepted a client."""
        del self._waiting[client]
        self._relayed[client] = None
        self._relayed_total += 1
        self._failure = ""
        if self._unoffered:
            self._dispatch()

    def returned(self, client: StandaloneClient) -> None:
        """Called when the primary has put this client off, or the tunnel has closed before its answer."""
        self._unoffered[client] = None
        self._failure = self._failure or f"{_DISTRUSTED}, or {_PUT_OFF}"

    def left(self, client: StandaloneClient) -> None:
        """Called when a client has disconnected or was refused."""
        for clients in (self._waiting, self._unoffered, self._relayed, self.unauthenticated):
            clients.pop(client, None)

    # Waiting for a primary

    def _dispatch(self) -> None:
        """Passes the waiting clients to the primary, if there is one."""
        if self._waiting and self._timer is None:
            self._timer = self.world.call_at(self.world.now_ms() + _RETRY_MS, self._retry)
        # A request may change the role, so check it for each client.
        while self._unoffered and self._admits():
            client = next(iter(self._unoffered))
            self.left(client)
            self._serve_here(client)
        if self._unoffered and (end := self._connect()) is not None and end.tunnel is not None:
            # Thousands of offers per retry would delay the failover that they wait for, so one probes first.
            probes = int(len(self._unoffered) == len(self._waiting))
            for client in list(islice(self._unoffered, probes if self._failure else None)):
                del self._unoffered[client]
                if client.by_tls and not end.route.by_tls:
                    client.refuse(b"-ERR A TLS client cannot be relayed, because tls-cluster is off\r\n")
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
                self._next_attempt_ms = self.world.now_ms() + _RETRY_MS
                self._outgoing = RelayEnd(self.world, route, self._silence_ms(), self._dispatch)
        return self._outgoing

    def _retry(self) -> None:
        self._timer = None
        now_ms, limit_ms = self.world.now_ms(), self._options.standalone_wait_ms
        for client in list(self._waiting):
            if now_ms - client.since_ms >= (min(_ENDED_WAIT_MS, limit_ms) if client.has_ended else limit_ms):
                self._timeouts += 1
                client.refuse(self._no_primary_error())
        self._dispatch()

    def _no_primary_error(self) -> bytes:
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
        return f"-MASTERDOWN No primary is available: {reason}\r\n".encode()
