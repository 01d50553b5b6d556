"""Chooses the host and port that a client is given for a node in MOVED, ASK and the CLUSTER replies.

Nodes reach each other at their internal addresses. A node may announce a different address for clients
(cluster-announce-client-*), such as a published container port. As in Valkey, all clients get that address.
But on a node with an external port, only the clients that connected to that port do, so one cluster can serve
clients both inside and outside its network.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from starling.cluster.core.peers import Peer
from starling.cluster.core.settings import NO_CLIENT_ENDPOINT, ClientEndpoint, Settings
from starling.cluster.spec.client_origin import ClientOrigin

if TYPE_CHECKING:
    from starling.cluster.core.state import parts


def _announced(settings: Settings, peer: Peer, origin: ClientOrigin) -> ClientEndpoint:
    is_internal = settings.has_external_port and not origin.by_external_port
    return NO_CLIENT_ENDPOINT if is_internal else peer.client_endpoint


def ip(settings: Settings, peer: Peer, origin: ClientOrigin) -> str:
    """Returns the IP address at which a client reaches a node, in the address family that the client used."""
    announced = _announced(settings, peer, origin)
    return (announced.ipv6 if origin.by_ipv6 else announced.ipv4) or peer.host


def ports(settings: Settings, peer: Peer, origin: ClientOrigin) -> tuple[int, int]:
    """Returns the plaintext and TLS ports at which a client reaches a node, with 0 for one that it lacks."""
    announced = _announced(settings, peer, origin)
    plain, tls = announced.port or peer.port, announced.tls_port or peer.tls_port
    if origin.by_external_port:
        # An external port may use TLS although the node has no internal TLS port, or the reverse.
        return plain, tls
    return plain if peer.port else 0, tls if peer.tls_port else 0


def port(settings: Settings, peer: Peer, origin: ClientOrigin) -> int:
    """Returns a node's port for the protocol that the client uses, or its other port if it has only that."""
    plain, tls = ports(settings, peer, origin)
    return tls or plain if origin.by_tls else plain or tls


def endpoint(settings: Settings, peer: Peer, origin: ClientOrigin) -> str:
    """Returns the host that a client is given for a node, according to cluster-preferred-endpoint-type. ""
    tells the client to reuse the host that it connected to.
    """
    if settings.preferred_endpoint == "hostname":
        return peer.hostname or "?"
    return ip(settings, peer, origin) if settings.preferred_endpoint == "ip" else ""


def member_at(
    settings: Settings, members: parts.Members, address: tuple[str, int], origin: ClientOrigin
) -> Peer | None:
    """Returns the member for which a client is given `address` instead of the internal one, or None."""
    # Skip the scan of all members in the usual cluster, which announces no client addresses.
    if _announced(settings, members.me, origin) == NO_CLIENT_ENDPOINT:
        return None
    for peer in members.others:
        if (ip(settings, peer, origin), port(settings, peer, origin)) == address:
            return peer if peer.client_endpoint != NO_CLIENT_ENDPOINT else None
    return None
