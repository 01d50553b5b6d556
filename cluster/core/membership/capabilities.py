"""Finds out which optional bus features each member supports (`Peer.capabilities`), and refuses old members.

The query is Rumors without a rumor, and the answer an empty RumorAcks. A node asks:
- every member after its own start, and each member that joins;
- a member whose query says that it has just started: it may have been upgraded;
- a member whose incarnation passes the `valid_until` of its last answer. That bound is stored in the member's
  nodes.conf, and every start is above it, so this detects a restart with another release.
The previous answer stays in force until the new one arrives. A cluster at rest sends no queries.

The answer also carries the address that the member announces to clients (`Peer.client_endpoint`), any
standalone ports, the relay key and the join keys.

A member whose answer shows a release before OLDEST_RELEASE is *refused*. Only the query and its answer then
pass, in either direction, so both sides see a partition, for which their failover rules are made. Nothing of
this is saved, because the whole cluster may be stopped and upgraded.
"""

from __future__ import annotations

import heapq
from dataclasses import replace

from starling.cluster.core.effects import Address
from starling.cluster.core.peers import Peer
from starling.cluster.core.settings import ClientEndpoint, StandalonePorts
from starling.cluster.core.state import parts
from starling.cluster.spec.version import UNSUPPORTED_RELEASE
from starling.protocol.gossip.capabilities import is_too_old
from starling.protocol.gossip.messages import RumorAcks, Rumors
from starling.protocol.values import component, mutable

BATCH = 32
BATCH_PERIOD_MS = 50
"""The interval between batches of queries about other nodes' supported features. A node sends and receives
about BATCH queries per interval, however large the cluster is.
"""
RETRY_MS = 50
"""The delay before an unanswered query about a member's supported features is first retried. It doubles with
each attempt.
"""
TRIES_MAX = 6
"""How many times a member is asked for its supported features. After that, it is asked again only when a
message arrives from it.
"""
DATAGRAM_TRIES = 3
"""How many times a query about a member's supported features is sent over UDP. Later attempts use TCP, in
case a firewall drops UDP.
"""
AFTER_START = 1 << 31
"""A bit in the number of a capability query, which says that the sender has just started. The receiver then
asks for the sender's features again, because it may have been upgraded.
"""
LOG_PERIOD_MS = 60_000


@mutable
class _Query:
    """An unanswered query about a member's supported features. `due_ms` is the time of the next attempt, or
    None once the attempts are used up. `seen_at` is a further address to ask.
    """

    number: int
    due_ms: int | None
    tries: int = 0
    seen_at: Address | None = None


@component
class CapabilityExchange:
    """Asks other members which optional cluster bus features they support, and answers their queries."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _member_keys: parts.MemberKeys

    def __post_init__(self) -> None:
        self._queries: dict[str, _Query] = {}
        self._due: list[tuple[int, str]] = []
        """A heap of (time at which to send a capability query, node id). It may hold outdated entries."""
        self._number = 0
        self._batch_ms = self._env.now_ms
        self._batch_size = self._next_log_ms = 0

    def ask_all(self) -> None:
        """Asks every member for its capabilities at startup, because nodes.conf does not store them."""
        for peer in self._members.others:
            self._ask(peer, self._env.now_ms)
            self._queries[peer.node_id].number |= AFTER_START

    def update(self) -> None:
        """Asks the founding members for their relay keys, which the first layout does not contain."""
        if self._env.settings.relay_key:
            for peer in self._members.others:
                if peer.relay_key is None and peer.node_id not in self._queries:
                    self._ask(peer, self._env.now_ms)

    def member_changed(self, peer: Peer) -> None:
        """Asks a member for its supported features if it has just joined, or if its new incarnation number
        shows that it may have restarted with another release.
        """
        is_outdated = peer.incarnation > peer.capabilities_valid_until
        if peer.capabilities is None or is_outdated or peer.node_id in self._queries:
            # All members learn of the change at once, so they stagger their queries to avoid a flood.
            batch_index = (self._members.index(self._members.me.node_id) or 0) // BATCH
            self._ask(peer, self._env.now_ms + batch_index * BATCH_PERIOD_MS)

    def heard_from(self, peer: Peer) -> None:
        """Asks a member for its supported features again, if an earlier query is unanswered and the member
        has just proved reachable.
        """
        if peer.node_id in self._queries:
            self._ask(peer, self._env.now_ms)

    def turn_away(self, peer: Peer, source: Address) -> None:
        """Handles a message from a refused member by asking again, since it may have been upgraded. It may
        also have moved, and its own announcement of that is dropped, so the query goes to `source` too.
        """
        self._warn(peer)
        self._ask(peer, self._env.now_ms)
        if source[:2] != (peer.host, peer.bus_port):
            self._queries[peer.node_id].seen_at = source

    def _warn(self, peer: Peer) -> None:
        if self._env.now_ms >= self._next_log_ms:
            self._next_log_ms = self._env.now_ms + LOG_PERIOD_MS
            text = f"Refusing the node at {peer.client_address}: {UNSUPPORTED_RELEASE}"
            self._outbox.trace("warning", text)

    def forget(self, node_id: str) -> None:
        self._queries.pop(node_id, None)

    def receive_query(self, source: Peer, message: Rumors) -> None:
        me = self._members.me
        valid_until = max(self._members.saved_incarnation, me.incarnation)
        flags = me.capabilities or 0
        sender, epoch = self._outbox.header()
        answer = RumorAcks(sender, epoch, message.number, 0, (), flags, valid_until, *me.client_endpoint)
        ports = me.standalone_ports
        answer = replace(
            answer,
            standalone_port=ports.port,
            standalone_tls_port=ports.tls_port,
            relay_key=self._env.settings.relay_key,
            sentinel_port=ports.sentinel_port,
            sentinel_tls_port=ports.sentinel_tls_port,
            replica_port=ports.replica_port,
            replica_tls_port=ports.replica_tls_port,
            join_keys=self._member_keys.join_keys,
        )
        self._outbox.answer(source, answer)
        if source.capabilities is None or message.number & AFTER_START:
            self._ask(source, self._env.now_ms, is_urgent=True)
        elif source.relay_key is None and source.node_id not in self._queries:
            self._ask(source, self._env.now_ms)  # A fellow founder, whose standalone ports are still unknown.

    def receive_answer(self, source: Peer, message: RumorAcks) -> None:
        query = self._queries.get(source.node_id)
        if query is None or query.number != message.number:
            return
        if 0 < message.valid_until < source.incarnation:
            return  # Sent before the member's latest restart. The query is repeated.
        del self._queries[source.node_id]
        source.capabilities = message.capabilities
        self._members.capabilities_changed(source)
        source.is_refused = is_too_old(message.capabilities)
        if source.is_refused:
            self._warn(source)
        source.capabilities_valid_until = message.valid_until
        source.standalone_ports = StandalonePorts(
            message.standalone_port,
            message.standalone_tls_port,
            message.sentinel_port,
            message.sentinel_tls_port,
            message.replica_port,
            message.replica_tls_port,
        )
        source.relay_key = message.relay_key
        self._member_keys.receive_join_keys(message.join_keys)
        endpoint = ClientEndpoint(
            message.client_ipv4, message.client_ipv6, message.client_port, message.client_tls_port
        )
        if source.client_endpoint != endpoint:
            source.client_endpoint = endpoint
            self._outbox.save()

    def deadline_ms(self) -> int | None:
        while self._due:
            due_ms, node_id = self._due[0]
            query = self._queries.get(node_id)
            if query is not None and query.due_ms == due_ms:
                return due_ms
            heapq.heappop(self._due)
        return None

    def tick(self) -> None:
        while (due_ms := self.deadline_ms()) is not None and due_ms <= self._env.now_ms:
            _, node_id = heapq.heappop(self._due)
            query = self._queries[node_id]
            message = Rumors(*self._outbox.header(), query.number, ())
            self._outbox.send(self._members.peers[node_id], message, reliable=query.tries >= DATAGRAM_TRIES)
            if query.seen_at is not None:
                self._outbox.send(query.seen_at, message, reliable=query.seen_at.by_link)
            query.due_ms = None
            if query.tries + 1 < TRIES_MAX:
                query.due_ms = self._env.now_ms + (RETRY_MS << query.tries)
                heapq.heappush(self._due, (query.due_ms, node_id))
            query.tries += 1

    def _ask(self, peer: Peer, earliest_ms: int, *, is_urgent: bool = False) -> None:
        """Schedules a query for a member's supported features, unless one is already scheduled. Members of
        our own shard are queried at once, and others in rate-limited batches.
        """
        query = self._queries.get(peer.node_id)
        if query is not None and query.due_ms is not None and not is_urgent:
            return
        if is_urgent or self._members.same_shard(peer, self._members.me):
            due_ms = self._env.now_ms
        else:
            due_ms = max(earliest_ms, self._next_batch_ms())
        self._number = self._number % (AFTER_START - 1) + 1
        # Keep the query number, because an answer to the previous attempt may still arrive.
        self._queries[peer.node_id] = _Query(self._number if query is None else query.number, due_ms)
        heapq.heappush(self._due, (due_ms, peer.node_id))

    def _next_batch_ms(self) -> int:
        now_ms = self._env.now_ms
        if self._batch_size >= BATCH or now_ms >= self._batch_ms + BATCH_PERIOD_MS:
            self._batch_ms = max(now_ms, self._batch_ms + BATCH_PERIOD_MS)
            self._batch_size = 0
        self._batch_size += 1
        return max(now_ms, self._batch_ms)
