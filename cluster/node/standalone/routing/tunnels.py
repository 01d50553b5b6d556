"""The entry node's tunnels to the other nodes, which all its clients share. Each is opened on first use."""

from __future__ import annotations

from functools import cached_property
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.standalone.handshake import Route, silence_ms
from starling.cluster.node.standalone.routing.handshake import EntryEnd
from starling.cluster.node.standalone.routing.loopback import Loopback
from starling.cluster.node.standalone.tunnel import PING, Accept, Tunnel
from starling.cluster.node.world import Link

NO_OWNER: Final = "-"
"""Stands in for the node id of unassigned slots."""
OPENING: Final = b"no answer"
"""Ends the error for a tunnel that has neither opened nor failed."""
_RECONNECT_MS: Final = 25
_FAILED_MS: Final = 100
"""For how long a node counts as stopped after an attempt to connect has failed."""
PROBE_PERIOD_MS: Final = 200
_SILENT_MS: Final = 600


class _Probe:
    """The handler of a stream that is opened only to see whether the node's event loop runs."""

    def __init__(self, end: EntryEnd) -> None:
        self._end = end

    def connected(self, link: Link) -> None:
        self._end.is_probing = False
        link.abort()

    def received(self, _data: bytes) -> None:
        """Ignores the reason for a refusal, which is an answer too."""

    def closed(self, _reason: str) -> None:
        self._end.is_probing = False


class Tunnels:
    """`accept_own` accepts the streams from this node to itself."""

    def __init__(self, clients: Clients, core: Core, accept_own: Accept) -> None:
        self.world, self.server, self.core = clients.host.world, clients.server, core
        self.timeouts = 0
        """How many requests no node has taken in time."""
        self._accept_own = accept_own
        self._loopback: Loopback | None = None
        self._current: dict[str, tuple[EntryEnd, int]] = {}
        """By node id, the connection for new streams, and when it was opened."""
        self._ends: dict[EntryEnd, str] = {}
        """All connections. One under an earlier key stays open until its streams have ended."""

    @cached_property
    def token(self) -> bytes:
        return self.world.secret(12).hex().encode()

    def is_up(self, node_id: str) -> bool:
        peer = self.core.peers.get(node_id)
        return peer is not None and not peer.seems_down()

    def is_gone(self, node_id: str, slots: int = 0) -> bool:
        """Whether a node cannot be connected to, or no longer has exactly `slots`. The cluster bus takes the
        node timeout to report a stopped replica.
        """
        if not self.is_up(node_id) or slots not in (0, self.core.peers[node_id].owned):
            return True
        end = self._end(node_id)
        return (
            end is not None and end.failed_ms is not None and self.world.now_ms() < end.failed_ms + _FAILED_MS
        )

    def is_silent(self, node_id: str) -> bool:
        """Whether a node is late with its answer to a handshake or probe, as when it is frozen or cut off."""
        end = self._end(node_id)
        if end is None or end.is_closed or not end.is_probing:
            return False
        return self.world.now_ms() >= end.probed_ms + _SILENT_MS

    def probe(self, node_id: str, client: Link) -> None:
        end, now_ms = self._end(node_id), self.world.now_ms()
        if end is None or end.tunnel is None or end.is_closed or end.is_probing:
            return
        if now_ms >= end.probed_ms + PROBE_PERIOD_MS:
            end.is_probing, end.probed_ms = True, now_ms
            end.tunnel.open(client, _Probe(end), by_tls=False)

    def no_answer(self, node_id: str) -> bytes:
        peer = self.core.peers.get(node_id)
        return b"MASTERDOWN %b does not answer" % (node_id if peer is None else peer.client_address).encode()

    def _end(self, node_id: str) -> EntryEnd | None:
        return self._current[node_id][0] if node_id in self._current else None

    def any_primary_id(self) -> str:
        """Prefers this node's shard, so that a client's successive INFO replies are comparable."""
        members = self.core.members
        peers = (members.my_primary() or members.me, *members.primaries)
        ids = [peer.node_id for peer in peers if peer.owned]
        answering = (each for each in ids if not (self.is_gone(each) or self.is_silent(each)))
        return next(answering, ids[0] if ids else NO_OWNER)

    def to(self, node_id: str, *, by_tls: bool) -> Tunnel | bytes:
        """Returns the tunnel to a node, or an error that says why there is none yet."""
        peer, options = self.core.peers.get(node_id), self.server.options
        if peer is None:
            return b"MASTERDOWN The slot has no owner"
        if peer is self.core.me:
            if self._loopback is None or self._loopback.tunnel.is_closed:
                self._loopback = Loopback(self.world, self._accept_own)
            return self._loopback.tunnel
        address = peer.client_address.encode()
        if peer.seems_down():
            return b"MASTERDOWN %b is unreachable and has not been replaced" % address
        if by_tls and not options.tls_cluster:
            return b"ERR A TLS client cannot be routed, because tls-cluster is off"
        # A node without the port has no key yet, and draws one when this attempt arrives.
        route = Route(peer.host, peer.bus_port, peer.relay_key or b"", options.tls_cluster)
        end, opened_ms = self._current.get(node_id, (None, 0))
        reason, failed_ms = (end.reason, end.failed_ms) if end is not None else ("", None)
        now_ms = self.world.now_ms()
        if end is None or end.route != route or (end.is_closed and now_ms >= opened_ms + _RECONNECT_MS):
            end = EntryEnd(self.world, route, silence_ms(options), self.core.me.node_id)
            end.failed_ms, end.reason = failed_ms, reason
            self._current[node_id], self._ends[end] = (end, now_ms), node_id
        if end.tunnel is None or end.is_closed:
            return b"MASTERDOWN %b does not accept a tunnel: %b" % (address, reason.encode() or OPENING)
        return end.tunnel

    def retire(self) -> None:
        """Makes new streams use new tunnels."""
        self._current.clear()

    def drop_outdated(self) -> None:
        """Closes the tunnels to nodes that seem down, which fails the requests that are under way."""
        for end, node_id in list(self._ends.items()):
            is_current = node_id in self._current and self._current[node_id][0] is end
            is_used = is_current or (end.tunnel is not None and end.tunnel.streams)
            if end.is_closed or not (is_used and self.is_up(node_id)):
                end.abort()
                del self._ends[end]
                if is_current:
                    del self._current[node_id]

    def ping(self) -> None:
        for end in self._ends:
            if end.tunnel is not None:
                end.tunnel.signal(0, PING)

    def unsent_bytes(self) -> int:
        return sum([end.tunnel.link.unsent_bytes() for end in self._ends if end.tunnel is not None])
