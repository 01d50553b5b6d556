"""Logs that a replication link carries nothing although its other end answers on the cluster bus.

That points to a firewall on the primary's client port. The link's own log lines do not name the port, and a
link whose packets are dropped counts as up for the whole repl-timeout.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from starling.cluster.core.core import Core
from starling.cluster.core.peers import Peer
from starling.cluster.node.clients.addresses import format_address
from starling.cluster.server.server import Server
from starling.protocol.error_texts import LINK_FAILED, LINK_SILENT, LINK_TIMED_OUT

INTERVAL_MS = 1000
PATIENCE_MS = 3000
REPEAT_MS = 60_000
ACK_LAG_S = 2
"""A replica sends an ack every second."""


class LinkWarnings:
    """Watches the links of one cluster node. It only logs."""

    def __init__(self, server: Server, warn: Callable[[str], None]) -> None:
        self._server = server
        self._warn = warn
        self._next_ms = 0
        self._due_ms: dict[str, int] = {}
        """When to warn about each member whose link is stalled."""

    def tick(self, now_ms: int) -> None:
        core = self._server.core
        if core is None or now_ms < self._next_ms:
            return
        self._next_ms = now_ms + INTERVAL_MS
        stalled = self._stalled_primary if core.me.is_replica else self._stalled_replicas
        earlier, self._due_ms = self._due_ms, {}
        for peer, text in stalled(core, now_ms):
            if peer.seems_down() or peer.health.is_sick:
                continue
            due_ms = earlier.get(peer.node_id, now_ms + PATIENCE_MS)
            # Only an answer after the wait proves that the member has not simply died.
            if peer.pong_received_ms >= due_ms:
                self._warn(text)
                due_ms = now_ms + REPEAT_MS
            self._due_ms[peer.node_id] = due_ms

    def _stalled_replicas(self, core: Core, now_ms: int) -> Iterator[tuple[Peer, str]]:
        server = self._server
        if server.loading or core.local_copy.is_comparing_data:
            return
        links = server.primary_side.replicas
        active = {each.node_id for each in links if not each.is_online or each.lag_s(now_ms) < ACK_LAG_S}
        for peer in core.members.replicas_of(core.me.node_id):
            if peer.node_id not in active:
                text = (
                    f"Replica {self._address(peer)} answers on the cluster bus, but does not replicate from "
                    f"our client port, {self._address(core.me)}. Unless it is busy or its log gives another "
                    "cause, a firewall blocks that port."
                )
                yield peer, text

    def _stalled_primary(self, core: Core, now_ms: int) -> Iterator[tuple[Peer, str]]:
        replication, side = self._server.replication, self._server.replica_side
        primary = core.members.my_primary()
        if primary is None or replication.primary is None or side.syncing:
            return
        link = side.link
        if side.link_up:
            # An idle link is silent too, but the primary's next write or ping raises its offset.
            is_behind = primary.replication_offset > replication.offset
            is_stalled = is_behind and now_ms - link.last_io_ms > INTERVAL_MS
        else:
            is_stalled = link.error.startswith((LINK_FAILED, LINK_SILENT, LINK_TIMED_OUT))
        if is_stalled:
            text = (
                f"The primary answers on the cluster bus, but this replica, {self._address(core.me)}, "
                f"receives nothing from its client port, {format_address(replication.primary)}. Check "
                "whether a firewall blocks that port"
            )
            yield primary, text + ("." if side.link_up else ", and the primary's bind and TLS settings.")

    def _address(self, peer: Peer) -> str:
        return format_address((peer.host, peer.port_for(by_tls=self._server.options.tls_replication)))
