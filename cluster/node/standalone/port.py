"""What standalone-port does whether it relays or routes: it holds new clients, and accepts tunnels."""

from __future__ import annotations

from abc import ABC, abstractmethod
from functools import partial
from itertools import chain
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.node.clients.addresses import PROTECTED_MODE_ERROR, is_local
from starling.cluster.node.clients.registry import ENDED_GRACE_MS, Clients
from starling.cluster.node.standalone.client import StandaloneClient
from starling.cluster.node.standalone.handshake import KEY_BYTES, AcceptedEnd, silence_ms
from starling.cluster.node.standalone.tunnel import Accept, Address
from starling.cluster.node.world import Endpoint, Timer
from starling.cluster.spec.client_origin import ClientOrigin

RETRY_MS: Final = 25
_HANDSHAKES_MAX: Final = 64
_STANDALONE: Final = ClientOrigin(is_standalone=True)


class StandalonePort(ABC):
    """Holds the port's clients for `standalone-wait-ms` while they cannot be served."""

    def __init__(self, clients: Clients, core: Core) -> None:
        self.world, self.stalls = clients.host.world, clients.stalls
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
        self._member_ids = core.members.ids
        self._incoming: list[AcceptedEnd] = []
        self._timer: Timer | None = None
        self.reset_statistics()

    def reset_statistics(self) -> None:
        self._relayed_total = self._timeouts = 0

    def info_fields(self, section: str) -> dict[str, str | int]:
        if section == "clients":
            return {
                "relay_connections": len(self._relayed),
                "relay_waiting_connections": len(self._waiting),
            }
        if section == "stats":
            return {"total_relay_connections": self._relayed_total, "relay_wait_timeouts": self._timeouts}
        return {}

    # What differs between relaying and routing

    @abstractmethod
    def primary_changed(self) -> None:
        """Called when roles, slot owners or the cluster state have changed."""

    @abstractmethod
    def _admits(self) -> bool:
        """Whether _serve_here() may be called."""

    @abstractmethod
    def _serve_here(self, client: StandaloneClient) -> None: ...

    @abstractmethod
    def _why_unavailable(self) -> str: ...

    @abstractmethod
    def _acceptor(self, entry_id: str) -> Accept | None:
        """Returns what accepts the streams of a trusted tunnel, or None to refuse it. A relay has no id."""

    # Tunnels

    def reauthenticate(self) -> None:
        """Stops using the open tunnels for new clients, because the other end may no longer be trusted.
        Established clients stay connected, as direct ones do.

        Only members that the bus still accepts can fetch the new key. A replica replaces its key too,
        because it may become the primary.
        """
        self._core.replace_relay_key(self.world.now_ms(), self.world.secret(KEY_BYTES))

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
        self._incoming = [end for end in self._incoming if not end.is_closed]
        for end in self._incoming:
            if end.tunnel is not None:
                # Counting ticks instead of time ignores the periods in which this node did not run.
                end.tunnel.silent_ticks += 1
                if end.tunnel.silent_ticks * 1000 > 2 * silence_ms(self._options):
                    end.abort()

    def accept_tunnel(self) -> Endpoint:
        """Returns the handler for a tunnel's connection to the bus port."""
        self._incoming = [end for end in self._incoming if not end.is_closed]
        pending = [end for end in self._incoming if end.tunnel is None]
        if len(pending) >= _HANDSHAKES_MAX:
            pending[0].abort()
        key = self._core.settings.relay_key
        self._incoming.append(AcceptedEnd(self.world, key, partial(self._accept_for, key)))
        return self._incoming[-1]

    def _accept_for(self, proven_key: bytes, entry_id: str) -> Accept | None:
        accept = self._acceptor(entry_id)
        return None if accept is None else partial(self._accept_stream, proven_key, accept)

    def _accept_stream(
        self, proven_key: bytes, accept: Accept, by_tls: bool, path: tuple[Address, ...]
    ) -> Endpoint | None:
        self._revoke_removed_members()
        is_welcome = proven_key == self._core.settings.relay_key and not self._clients.is_stopping
        return accept(by_tls, path) if is_welcome else None

    # Clients

    def accept(self, *, by_tls: bool) -> Endpoint:
        """Returns the handler for a new connection to the port."""
        return StandaloneClient(self, by_tls)

    def arrived(self, client: StandaloneClient) -> None:
        """Called when a client has connected."""
        if self._clients.is_stopping:  # Its TLS handshake began earlier.
            client.refuse(b"")
        elif self._admits():
            self._serve_here(client)
        elif refusal := self._refusal(client):
            self._clients.refused += 1
            client.refuse(refusal)
        else:
            self._waiting[client] = self._unoffered[client] = None
            self._dispatch()

    def _refusal(self, client: StandaloneClient) -> bytes:
        """Returns the error for a client that is refused. It may replace another one instead."""
        if self._server.is_protected() and not is_local(client.link.peer_address):
            return PROTECTED_MODE_ERROR
        if len(self._waiting) + len(self._relayed) >= self._options.maxclients:
            latest_ms = self.world.now_ms() - ENDED_GRACE_MS
            ended = (each for each in self._waiting if each.has_ended and each.since_ms <= latest_ms)
            replaced = next(chain(self.unauthenticated, ended), None)
            if replaced is None:
                return self._clients.too_many_error(_STANDALONE)
            self._clients.refused += 1
            replaced.abort()
        return b""

    def accepted(self, client: StandaloneClient) -> None:
        """Called when the primary has accepted a client."""
        del self._waiting[client]
        self._relayed[client] = None
        self._relayed_total += 1
        if self._unoffered:
            self._dispatch()

    def returned(self, client: StandaloneClient) -> None:
        """Called when the primary has put this client off, or the tunnel has closed before its answer."""
        self._unoffered[client] = None

    def left(self, client: StandaloneClient) -> None:
        """Called when a client has disconnected or was refused."""
        for clients in (self._waiting, self._unoffered, self._relayed, self.unauthenticated):
            clients.pop(client, None)

    def stop(self) -> list[StandaloneClient]:
        """Takes no more requests, and returns the relayed clients, whose replies are still to come."""
        for client in list(self._waiting):
            client.refuse(b"")
        for client in self._relayed:
            client.peer_closed()  # The primary then cancels a blocked command, or sends what that has popped.
        return list(self._relayed)

    def _dispatch(self) -> None:
        """Passes the waiting clients to the primary, if there is one."""
        if self._waiting and self._timer is None:
            self._timer = self.world.call_at(self.world.now_ms() + RETRY_MS, self._retry)
        # A request may change the role, so check it for each client.
        while self._unoffered and self._admits():
            client = next(iter(self._unoffered))
            self.left(client)
            self._serve_here(client)

    def _retry(self) -> None:
        self._timer = None
        self._time_out()
        self._dispatch()

    def _is_primary_slow(self) -> bool:
        """Whether the clients wait for nothing but an answer of the current primary."""
        return False

    def _time_out(self) -> None:
        now_ms, limit_ms = self.world.now_ms(), self._options.standalone_wait_ms
        is_slow = self._is_primary_slow()
        for client in list(self._waiting):
            if (client.has_given_up() and not is_slow) or now_ms - client.since_ms >= limit_ms:
                self._timeouts += 1
                client.refuse(f"-MASTERDOWN No primary is available: {self._why_unavailable()}\r\n".encode())
