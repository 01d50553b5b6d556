"""How a client connected to a node, which decides the addresses that it is given for the cluster's nodes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, Protocol


class Router(Protocol):
    """Sends a client's requests to other nodes. `entry` is the engine's CommandEntry."""

    def refusal(self, entry: Any, argv: list[bytes]) -> bytes | None:
        """Returns the error reply for a request that cannot be routed."""

    def forward(self, entry: Any, argv: list[bytes], queued: list[tuple[Any, list[bytes]]]) -> bool:
        """Takes over a request and its reply. Returns False if this node is to run it."""


@dataclass(eq=False, slots=True)
class StreamState:
    """An owner's state for the requests that an entry node routes to it for one client (engine/routed.py)."""

    is_local: bool
    """Whether the client and the entry node are both on this machine."""
    is_loopback: bool
    """Whether this node is the entry node too, and so has another session for the client."""
    is_for_search: bool = True
    """Whether only queries of all shards have run. Others need a cluster that uses standalone-port."""
    note: Sequence[bytes] = ()
    """What the entry node's handler has added to the next request."""
    halt: bytes = b"TRYAGAIN The stream has not begun"
    """The error for all requests, or nothing."""
    slots: int = 0
    token: bytes = b""
    user: bytes = b""


class ClientOrigin(NamedTuple):
    """The properties of a client's connection that select the addresses in redirects and slot maps.

    `by_external_port` is True for a connection to cluster-external-port or cluster-external-tls-port.
    `is_standalone` is True for a client of standalone-port or standalone-tls-port, which is not shown that
    there is a cluster. `is_relayed` is True if it connected to that port of another node. `by_replica_port`
    is True if it connected to standalone-replica-port, where this node serves what it has, in any role.
    `is_sentinel` is True for a client of sentinel-port. In a sharded cluster, a client of standalone-port
    has a `router` on the node that it connected to, and a `stream` on the nodes that run its requests.
    `has_database` is False from a refused SELECT until the next one that succeeds.
    """

    by_tls: bool = False
    by_ipv6: bool = False
    by_external_port: bool = False
    is_standalone: bool = False
    is_relayed: bool = False
    by_replica_port: bool = False
    is_sentinel: bool = False
    router: Router | None = None
    stream: StreamState | None = None
    has_database: bool = True


PLAIN_ORIGIN: Final = ClientOrigin()
"""A plaintext IPv4 connection to the ordinary client port."""
