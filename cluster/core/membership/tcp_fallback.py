"""Whom datagrams reach, and who is written to by a TCP link instead.

Small messages are datagrams, which cost least. Where a firewall lets only TCP pass, members would meet,
exchange their views, and then take each other for dead. So a member that does not answer a probe at once is
sent one by a link as well. What it answers goes back by a link, and tells that it lives. If that happens
several times in a row, and not one datagram is answered between, all that is for it goes by links after that.

One lost datagram in ten makes this happen to a member by chance once in days; it costs some links, and ends
when one of the datagrams that are tried now and then is answered.
"""

from __future__ import annotations

from starling.cluster.core.peers import Peer
from starling.cluster.core.state import State

LOST_MAX = 3
TRY_PERIOD_MS = 30_000


class Datagrams:
    """Keeps `State.by_link`, from the answers to numbered probes."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._by_link: dict[str, int] = {}
        self._lost: dict[str, int] = {}
        self._tried_ms: dict[str, int] = {}
        self._tries: dict[str, int] = {}

    def sent_by_link(self, peer: Peer, number: int) -> None:
        """A probe has gone by a link, beside one that went as a datagram."""
        self._by_link[peer.node_id] = number

    def wants_try(self, peer: Peer) -> bool:
        """Whether it is time to see if a datagram reaches one that gets none."""
        tried_ms = self._tried_ms.get(peer.node_id)
        return tried_ms is not None and self._state.now_ms - tried_ms >= TRY_PERIOD_MS

    def tried(self, peer: Peer, number: int) -> None:
        """A probe has gone as a datagram to one that gets none."""
        self._tried_ms[peer.node_id] = self._state.now_ms
        self._tries[peer.node_id] = number

    def answered(self, peer: Peer, number: int) -> bool:
        """A probe was answered; whether it is to be seen at once if that was by chance by a link only."""
        node_id = peer.node_id
        if node_id in self._state.by_link:
            if self._tries.get(node_id) == number:
                self.forget(node_id)
                if not self._state.by_link:
                    self._state.trace("notice", "Datagrams (UDP) reach all nodes again.")
            return False
        if self._by_link.pop(node_id, None) != number:
            self._lost.pop(node_id, None)
            return False
        self._lost[node_id] = self._lost.get(node_id, 0) + 1
        if self._lost[node_id] < LOST_MAX:
            return True
        if not self._state.by_link:
            self._state.trace(
                "warning",
                f"Node {node_id} at {peer.host} answers at cluster bus port {peer.bus_port} by TCP, not by "
                "UDP: what is for nodes like it goes by TCP. Let UDP pass at the bus ports: it costs less.",
            )
        self._state.by_link.add(node_id)
        self._tried_ms[node_id] = self._state.now_ms
        return False

    def forget(self, node_id: str) -> None:
        self._state.by_link.discard(node_id)
        for kept in (self._by_link, self._lost, self._tried_ms, self._tries):
            kept.pop(node_id, None)
