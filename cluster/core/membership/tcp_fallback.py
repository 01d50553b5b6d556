"""Falls back from UDP to TCP for members that datagrams do not reach.

Small messages are sent as UDP datagrams, which are cheapest. Behind a firewall that allows only TCP, nodes
would complete their handshake and then mark each other as failed. A member that misses a probe is therefore
also probed over a TCP link, and it answers over TCP. After LOST_MAX probes in a row are answered only over
TCP, all messages to that member use TCP.

At 10% packet loss this happens to a member by chance once in several days. It costs a few connections, and
ends when one of the periodic UDP retries is answered.
"""

from __future__ import annotations

from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.values import component

LOST_MAX = 3
TRY_PERIOD_MS = 30_000


@component
class TcpFallback:
    """Tracks the members that answer probes only over TCP (`Outbox.by_link`), and retries UDP for them."""

    _env: parts.Environment
    _outbox: parts.Outbox

    def __post_init__(self) -> None:
        self._by_link: dict[str, int] = {}
        self._lost: dict[str, int] = {}
        self._tried_ms: dict[str, int] = {}
        self._tries: dict[str, int] = {}

    def sent_by_link(self, peer: Peer, number: int) -> None:
        """Records that a probe was sent over TCP after a UDP probe went unanswered."""
        self._by_link[peer.node_id] = number

    def should_retry_udp(self, peer: Peer) -> bool:
        """Returns whether it is time to retry UDP for a member that is reached over TCP."""
        tried_ms = self._tried_ms.get(peer.node_id)
        return tried_ms is not None and self._env.now_ms - tried_ms >= TRY_PERIOD_MS

    def retried_udp(self, peer: Peer, number: int) -> None:
        """Records a UDP probe sent to a member that is reached over TCP."""
        self._tried_ms[peer.node_id] = self._env.now_ms
        self._tries[peer.node_id] = number

    def answered(self, peer: Peer, number: int) -> bool:
        """Records whether a member acked our UDP probe or our TCP probe.

        The member is switched to TCP after LOST_MAX TCP-only acks in a row, and back when it acks a UDP
        retry. Returns True if the caller should probe again at once, to retest UDP before switching to TCP.
        """
        node_id = peer.node_id
        if node_id in self._outbox.by_link:
            if self._tries.get(node_id) == number:
                self.forget(node_id)
                if not self._outbox.by_link:
                    self._outbox.trace("notice", "Datagrams (UDP) reach all nodes again.")
            return False
        if self._by_link.pop(node_id, None) != number:
            self._lost.pop(node_id, None)
            return False
        self._lost[node_id] = self._lost.get(node_id, 0) + 1
        if self._lost[node_id] < LOST_MAX:
            return True
        if not self._outbox.by_link:
            self._outbox.trace(
                "warning",
                f"Node {node_id} at {peer.host} answers at cluster bus port {peer.bus_port} by TCP, not by "
                "UDP. Falling back to TCP for such nodes. Allow UDP on the bus ports to reduce overhead.",
            )
        self._outbox.use_tcp(node_id)
        self._tried_ms[node_id] = self._env.now_ms
        return False

    def forget(self, node_id: str) -> None:
        self._outbox.use_udp(node_id)
        for table in (self._by_link, self._lost, self._tried_ms, self._tries):
            table.pop(node_id, None)
