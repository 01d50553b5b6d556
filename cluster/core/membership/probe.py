"""The SWIM failure detector: periodic direct probes, with indirect probes through other members.

In each period a node probes k members (cluster-gossip-fanout): its successor on the ring of ids, and k-1
others. Below SMALL_CLUSTER members those are taken round-robin from a shuffled list, and in larger clusters
at random. So about k nodes per period probe a dead member, and the first to notice tells the rest
(suspicion.py). With purely random choices, one member in e**k would go unprobed for a period, and one in
e**2k for two. The period is half of the node timeout, clamped to PERIOD_MIN_MS..PERIOD_MAX_MS, which bounds
idle traffic. In each period every member is probed by some node, not by all. With k of 3 or more, one of a
replica's probes goes to its primary, so that a failover does not depend on one prober.

An unanswered probe is repeated after a few round trips, and other members are asked to probe too (SWIM's
ping-req), so that a lost datagram or one broken path does not look like a failure. After several attempts the
member is *silent*, which is gossiped as a SuspectFact. The number of attempts grows with the cluster,
because false alarms become more frequent and each one is sent to every member. A node that probes on request,
or because of such gossip, does not ask others in turn. A member that has not answered for the node timeout
becomes PFAIL.

FAIL members are probed too, which is how the two sides of a healed partition find each other. A node that
changed its address during the partition would never receive the acks, which go to its old address. A probe to
a PFAIL or FAIL member is therefore accompanied by the prober's current member fact. It is enough that one of
the two nodes knows the other's address.

A node must stop serving when it cannot reach a majority of the primaries, but at k probes per second it would
take minutes to find that out among a thousand. So when several members are silent at once, it probes a sample
of the primaries, and all of them only if many in the sample are silent. This avoids all-to-all probing when,
say, a tenth of the members are dead. A slot owner must find out before a successor is elected. It therefore
spaces its k probes evenly over the period, and takes the sample as soon as one member is silent.
"""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable, Iterable
from dataclasses import field
from functools import lru_cache

from starling.cluster.core.effects import Address
from starling.cluster.core.gossip.round_trip import RoundTrip
from starling.cluster.core.membership.tcp_fallback import TcpFallback
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.health import DEFAULT_PRIORITY
from starling.protocol.gossip.messages import Ack, IndirectAck, Probe, ProbeRequest
from starling.protocol.values import component, mutable, value

SMALL_CLUSTER = 64
PERIOD_MAX_MS = 1000
PERIOD_MIN_MS = 500
"""The shortest interval between rounds of probes. At three probes per round, it keeps a node's idle traffic
near 1 kB/s.
"""
STALL_MIN_MS = 100
RETRY_MIN_MS = 20
RETRY_TRIPS = 8
LAST_TRIES = 4
"""The probes in the last quarter of the node timeout, so that packet loss rarely ends in PFAIL. There is only
one if many members are silent.
"""
SILENT_MS = 240
"""The time for all attempts by or at a slot owner, which adds to a failover. Each attempt still gets one
retransmission timeout.
"""
HELPERS = 3
INDIRECT_TARGETS_MAX = 1024
REQUESTERS_MAX = 16
MISSED_MIN = 2
"""When this many members miss probes at the same time, this node checks whether it is itself cut off from the
majority.
"""
SAMPLE = 32
SILENT_SHARE = 1 / 3
"""The fraction of sampled primaries that must be silent before this node probes all primaries.

A node that suspects a partition first probes only a sample. With 10% of the members dead and 5% packet loss,
one sample in forty exceeds this fraction needlessly. With the majority unreachable, only one sample in
thousands stays below it.
"""


@mutable
class _PendingProbe:
    """The state of probing a member that has not acked yet.

    `sent_ms` maps each probe's number to its send time, latest last. The time is None for a probe sent over
    TCP, whose latency is not comparable. `indirect` is set if this node probes on its own initiative, and so
    uses indirect probes and then gossips a suspicion. `is_gossiped` is set once it has gossiped that.
    The node timeout counts from `since_ms`, which this node's stalls have moved by `extended_ms`.
    """

    since_ms: int = 0
    extended_ms: int = 0
    due_ms: int = 0
    sent_ms: dict[int, int | None] = field(default_factory=dict)
    tries: int = 0
    indirect: bool = False
    probed_by_link: bool = False
    is_gossiped: bool = False


@value
class ProbeListener:
    """The callbacks that report acked and missed probes to other components."""

    acked: Callable[[Peer, Ack], None]
    """Called with the member and its ack whenever a member answers one of this node's own probes."""
    alive: Callable[[Peer], None]
    """Called when a direct or indirect ack shows that a member is reachable at its address."""
    confirmed: Callable[[Peer, int, Ack], None]
    """Called when a member acks a probe without disputing that this node owns its slots.

    The arguments are the member, the probe's send time, and the ack.
    """
    went_silent: Callable[[Peer], None]
    """Called once when a member has missed enough probes for this node to gossip a suspicion about it."""
    still_silent: Callable[[Peer], None]
    """Called for each further probe that a member misses, once it has missed enough to be gossiped as
    suspect.
    """
    probed_suspect: Callable[[Peer], None]
    """Called when a periodic probe goes to a member that is PFAIL or FAIL."""


@component
class Prober:
    """Sends and answers direct and indirect probes, and reports the outcomes to a ProbeListener."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _local_copy: parts.LocalCopy
    _archiving: parts.Archiving
    _round_trip: RoundTrip
    _listener: ProbeListener

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self._tcp_fallback = TcpFallback(self._env, self._outbox)
        self._round: list[str] = []
        self._next_ms = self._next_check_ms = self._env.now_ms
        self._batches: list[tuple[list[str], int]] = []
        """The rest of this period: the members to probe together, and the pause after them."""
        self._waiting: dict[str, _PendingProbe] = {}
        # These two heaps may hold outdated entries. They avoid scanning all pending probes on every tick.
        self._due: list[tuple[int, str]] = []
        self._unanswered: list[tuple[int, str]] = []
        self._missed: set[str] = set()
        self._sampled_ms = self._env.now_ms - self._settings.node_timeout_ms
        self._sample: list[str] = []
        self._sample_due_ms = 0
        self._indirect_requests: dict[str, dict[str, int]] = {}
        self._announced: tuple[object, ...] | None = None
        self.next_number = 1
        self.indirect_ids: set[str] = set()
        """The members whose last ack came through another member. Votes are not relayed like that."""

    def deadline_ms(self) -> int | None:
        next_ms = min(self._next_ms, self._sample_due_ms) if self._sample else self._next_ms
        while self._due:
            due_ms, node_id = self._due[0]
            wait = self._waiting.get(node_id)
            if wait is not None and wait.due_ms == due_ms:
                return min(next_ms, due_ms)
            heapq.heappop(self._due)
        return next_ms

    @property
    def awaits_acks(self) -> bool:
        return bool(self._waiting or self._sample)

    def silent(self, timeout_ms: int) -> list[Peer]:
        """Returns the members that have left a probe unanswered for `timeout_ms` and are not PFAIL yet."""
        found: dict[str, Peer] = {}
        while (peer := self._longest_unanswered()) is not None:
            if self._unanswered[0][0] > self._env.now_ms - timeout_ms:
                break
            peer.ping_sent_ms, _ = heapq.heappop(self._unanswered)
            found[peer.node_id] = peer
        return list(found.values())

    def silent_ms(self, timeout_ms: int) -> int | None:
        """Returns the time at which the oldest unanswered probe will be `timeout_ms` old, or None if there is
        no such probe. Probes of members that are already PFAIL are ignored.
        """
        peer = self._longest_unanswered()
        return None if peer is None else self._unanswered[0][0] + timeout_ms

    def _longest_unanswered(self) -> Peer | None:
        while self._unanswered:
            since_ms, node_id = self._unanswered[0]
            if node_id in self._waiting and self._waiting[node_id].since_ms == since_ms:
                peer = self._members.get(node_id)
                if peer is not None and peer.ping_sent_ms and not peer.suspected:
                    return peer
            heapq.heappop(self._unanswered)
        return None

    def tick(self) -> None:
        now_ms = self._env.now_ms
        while self._due and self._due[0][0] <= now_ms:
            due_ms, node_id = heapq.heappop(self._due)
            wait = self._waiting.get(node_id)
            if wait is not None and wait.due_ms == due_ms:
                self._retry(node_id, wait)
        if self._sample and now_ms >= self._sample_due_ms:
            self._end_sample()
        if now_ms < self._next_ms:
            return
        if not self._batches:
            # Replicas too space their probes, or nodes that started together would all probe at one moment.
            self._batches = self._plan_period(is_spaced=bool(self._me.owned) or self._me.is_replica)
        ids, pause_ms = self._batches.pop(0)
        self._next_ms = now_ms + pause_ms
        for peer in filter(None, map(self._members.get, ids)):
            wait = self._waiting.get(peer.node_id)
            # A probe that is pending for another purpose would never lead to a suspicion.
            if wait is None or not (wait.indirect or peer.failing):
                self.probe(peer, indirect=True)
            if peer.seems_down():  # The probes for a read lease keep a member waiting at all times.
                self._listener.probed_suspect(peer)

    def _plan_period(self, *, is_spaced: bool) -> list[tuple[list[str], int]]:
        ids = [peer.node_id for peer in self._next_members()]
        whole_ms = period_ms(self._settings.node_timeout_ms)
        if not (ids and is_spaced):
            return [(ids, whole_ms)]
        return [([node_id], (whole_ms + index) // len(ids)) for index, node_id in enumerate(ids)]

    def _retry_ms(self, peer: Peer, tries: int, *, indirect: bool) -> int:
        """Returns the delay before the next probe of a member that has not acked.

        It is a few round trips while this node is still deciding whether to gossip a suspicion of the member,
        and otherwise up to a quarter of the node timeout.
        """
        trip_ms = self._round_trip.timeout_ms(1)
        slow_ms = max(RETRY_MIN_MS, self._settings.node_timeout_ms // 4, trip_ms)
        tries_max = self._tries_max()
        if tries > tries_max or not indirect:
            waited_ms = self._env.now_ms - peer.ping_sent_ms
            is_ending = waited_ms + slow_ms >= self._settings.node_timeout_ms and not peer.failing
            if is_ending and len(self._waiting) <= SAMPLE:
                return max(RETRY_MIN_MS, slow_ms // LAST_TRIES, trip_ms)
            return slow_ms
        fast_ms = RETRY_TRIPS * trip_ms
        if peer.owned or self._me.owned:
            fast_ms = min(fast_ms, SILENT_MS // tries_max)
        return min(slow_ms, max(RETRY_MIN_MS, fast_ms, trip_ms))

    def _tries_max(self) -> int:
        """Returns the number of unanswered probes after which this node gossips a suspicion."""
        return _tries_among(len(self._members.ids))

    def _next_members(self) -> list[Peer]:
        members = self._members.others
        if not members:
            return []
        # `members` excludes this node, so our own index points at our successor on the ring.
        index = (self._members.index(self._me.node_id) or 0) % len(members)
        chosen = {members[index].node_id: members[index]}
        primary = self._members.my_primary()
        if primary is not None and self._settings.gossip_fanout > 2:  # One probe must remain for the others.
            chosen[primary.node_id] = primary
        for _ in range(2 * self._settings.gossip_fanout):
            if len(chosen) == min(self._settings.gossip_fanout, len(members)):
                break
            other = (
                self._next_round_robin() if len(members) < SMALL_CLUSTER else self._env.rng.choice(members)
            )
            if other is not None:
                chosen[other.node_id] = other
        return list(chosen.values())

    def _next_round_robin(self) -> Peer | None:
        while self._round:
            peer = self._members.get(self._round.pop())
            if peer is not None:
                return peer
        self._round = [peer.node_id for peer in self._members.others]
        self._env.rng.shuffle(self._round)
        return self._members.get(self._round.pop()) if self._round else None

    def probe(self, peer: Peer, *, indirect: bool = False, keeps_retry: bool = False) -> None:
        """Sends a probe. If the member is PFAIL or FAIL the probe says so, which lets it refute that.

        With `indirect`, a missing ack leads to indirect probes and then to a gossiped suspicion. Frequent
        probes need `keeps_retry`, or they would forever put off the retry that falls back to TCP.
        """
        is_pending = peer.ping_sent_ms != 0
        if not is_pending:
            peer.ping_sent_ms = self._env.now_ms
        is_first = peer.node_id not in self._waiting
        wait = self._waiting.setdefault(peer.node_id, _PendingProbe())
        message = self._message(peer)
        wait.sent_ms[message.number] = self._env.now_ms
        wait.tries += 1
        wait.indirect |= indirect
        if is_first or wait.probed_by_link or not keeps_retry:
            wait.due_ms = self._env.now_ms + self._retry_ms(peer, wait.tries, indirect=wait.indirect)
            heapq.heappush(self._due, (wait.due_ms, peer.node_id))
        if (is_first or not is_pending) and not peer.suspected:
            self._start_timeout(peer, peer.ping_sent_ms)
        self._outbox.send(peer, message)
        if self._tcp_fallback.should_retry_udp(peer):
            attempt = self._message(peer)
            self._tcp_fallback.retried_udp(peer, attempt.number)
            self._outbox.send(Address(peer.host, peer.bus_port), attempt)

    def _start_timeout(self, peer: Peer, since_ms: int, extended_ms: int = 0) -> None:
        wait = self._waiting[peer.node_id]
        wait.since_ms, wait.extended_ms = since_ms, extended_ms
        heapq.heappush(self._unanswered, (since_ms, peer.node_id))

    def probe_both_ways(self, peer: Peer) -> None:
        """Probes a member over UDP and over TCP, which shows whether it refuses connections."""
        self.probe(peer)
        if peer.node_id not in self._outbox.by_link:
            self._send_by_link(peer, self._waiting[peer.node_id])

    def _send_by_link(self, peer: Peer, wait: _PendingProbe) -> int:
        message = self._message(peer)
        wait.sent_ms = {message.number: None} | wait.sent_ms
        self._outbox.send(peer, message, reliable=True)
        return message.number

    def _message(self, peer: Peer) -> Probe:
        number = self.next_number
        self.next_number = number % 0xFFFFFFFF + 1
        sender, epoch = self._outbox.header()
        return Probe(
            sender,
            epoch,
            number,
            self._members.view_hash,
            self._local_copy.offset,
            accusation(peer),
            *self._own_health(),
            self._archiving.changes,
        )

    def _own_health(self) -> tuple[int, int, bool, str, int, int]:
        me, saved = self._me, self._local_copy.saved_position
        return me.health, me.priority, me.link_down, saved.id, saved.offset, me.indexes

    def announce_health(self, coordinator_id: str, *, to_all: bool) -> None:
        """Probes the members that choose this shard's primary, if our fitness for that is news to them."""
        members = self._members
        me = self._me
        flaws = me.health, me.indexes, me.link_down
        is_default = not any(flaws) and me.priority == DEFAULT_PRIORITY
        news = None if is_default else (flaws, me.priority, me.primary_id, coordinator_id)
        if news != self._announced:
            self._announced = news
            primary_id = me.primary_id or me.node_id
            ids = sorted({primary_id, coordinator_id, *members.replica_index.of(primary_id)})
            # Any member may describe the home shard to Sentinel clients.
            self.probe_all(members.others if to_all else filter(None, map(members.get, ids)))

    def probe_all(self, peers: Iterable[Peer]) -> None:
        for peer in peers:
            if peer is not self._me:
                self.probe(peer)

    def stalled(self, late_ms: int) -> None:
        """Leaves time to read the acks that arrived while this node was stalled.

        A stall longer than the node timeout restarts all timeouts. Shorter ones extend only those that are
        about to end, by at most half in all. Otherwise a node that stalls often would never report a failure,
        nor notice that it is cut off.
        """
        now_ms, timeout_ms = self._env.now_ms, self._settings.node_timeout_ms
        for node_id, wait in self._waiting.items():
            peer = self._members.get(node_id)
            if peer is None or peer.suspected or not peer.ping_sent_ms:
                continue
            peer.ping_sent_ms = now_ms  # Elections judge much shorter silences by this.
            lacking_ms = now_ms + stall_ms(timeout_ms) - (wait.since_ms + timeout_ms)
            extra_ms = min(lacking_ms, timeout_ms // 2 - wait.extended_ms)
            if late_ms > timeout_ms:
                self._start_timeout(peer, now_ms)
            elif extra_ms > 0:
                self._start_timeout(peer, wait.since_ms + extra_ms, wait.extended_ms + extra_ms)
        if late_ms > timeout_ms:
            self._missed.clear()
            self._sample.clear()
        self._batches = self._plan_period(is_spaced=False)
        self._next_ms = min(self._next_ms, now_ms)

    def start_over(self) -> None:
        """Repeats the probes that this node could not send while it did not hold its id."""
        for peer in list(filter(None, map(self._members.get, {**self._waiting, **self._members.failing}))):
            self._waiting.pop(peer.node_id, None)
            peer.ping_sent_ms = 0
            self.probe(peer, indirect=True)
        self._missed.clear()

    def _retry(self, node_id: str, wait: _PendingProbe) -> None:
        peer = self._members.get(node_id)
        if peer is not None and not wait.probed_by_link:
            wait.probed_by_link = True
            if node_id not in self._outbox.by_link:
                self._tcp_fallback.sent_by_link(peer, self._send_by_link(peer, wait))
        if peer is None or peer.suspected or peer.failed:
            # Stop retrying. The periodic probes will reach this member again.
            del self._waiting[node_id]
            self._missed.discard(node_id)
            return
        is_silent = wait.tries >= self._tries_max()
        self.probe(peer)
        if wait.indirect:
            self._miss(peer)
        if wait.indirect and not is_silent:
            self._request_indirect_probes(peer)
        elif wait.indirect:
            if not wait.is_gossiped:
                wait.is_gossiped = True
                self._listener.went_silent(peer)
                if self._me.owned and self._env.now_ms >= self._next_check_ms:
                    self._check_majority()
            self._listener.still_silent(peer)

    def _miss(self, peer: Peer) -> None:
        """Records an unanswered probe. If several members are silent, checks whether we are partitioned."""
        self._missed.add(peer.node_id)
        if len(self._missed) < min(MISSED_MIN, len(self._members.others)):
            return
        if self._env.now_ms - self._sampled_ms >= self._settings.node_timeout_ms:
            self._sampled_ms = self._env.now_ms
            self._check_majority()

    def _check_majority(self) -> None:
        """Probes the primaries, or a sample of them, so that their timeouts start if we are cut off."""
        self._next_check_ms = self._env.now_ms + PERIOD_MIN_MS
        others = self._unprobed_primaries()
        if len(others) > SAMPLE:
            others = self._env.rng.sample(others, SAMPLE)
            self._sample = [peer.node_id for peer in others]
            self._sample_due_ms = self._env.now_ms + self._retry_ms(self._me, 1, indirect=True)
        self.probe_all(others)

    def _unprobed_primaries(self) -> list[Peer]:
        """Returns the primaries that are neither being probed nor already PFAIL or FAIL."""
        return [
            primary
            for primary in self._voters.peers
            if primary.node_id not in self._waiting and primary.node_id not in self._members.failing
        ]

    def _end_sample(self) -> None:
        silent = sum(node_id in self._waiting for node_id in self._sample)
        if silent > SILENT_SHARE * len(self._sample):
            self.probe_all(self._unprobed_primaries())
        self._sample.clear()

    def _request_indirect_probes(self, peer: Peer) -> None:
        members = self._members.others
        for index in self._env.rng.sample(range(len(members)), min(HELPERS + 1, len(members))):
            helper = members[index]
            if helper is not peer and helper.reachable:
                self._outbox.send(helper, ProbeRequest(*self._outbox.header(), peer.node_id))

    def receive_probe(
        self, source: Peer, message: Probe, *, stale: bool, voted_out: tuple[str, ...], promise_ms: int
    ) -> None:
        source.note_status(message)
        sender, epoch = self._outbox.header()
        answer = Ack(
            sender,
            epoch,
            message.number,
            self._members.view_hash,
            self._local_copy.offset,
            accusation(source),
            stale,
            voted_out,
            promise_ms,
            self._voters.stated_version,
            *self._own_health(),
        )
        self._outbox.answer(source, answer)

    def receive_ack(self, source: Peer, message: Ack) -> None:
        source.note_status(message)
        source.pong_received_ms = self._env.now_ms
        wait = self._waiting.get(source.node_id)
        sent_ms = wait.sent_ms.get(message.number) if wait is not None else None
        if wait is not None and sent_ms is not None:
            # Also sample an ack that arrives after a retry, or the timeout would never adapt to slow acks.
            self._round_trip.sample(self._env.now_ms - sent_ms)
            if not message.stale:
                self._listener.confirmed(source, sent_ms, message)
        # A probe sent to another member's address is acked by the node that is there now. That node is alive,
        # but this ack does not show that it is reachable at its own address.
        is_at_its_address = wait is None or message.number in wait.sent_ms
        if is_at_its_address:
            self._is_alive(source)
            self.indirect_ids.discard(source.node_id)
        if self._tcp_fallback.answered(source, message.number):
            self.probe(source, indirect=True)
        self._listener.acked(source, message)
        if not is_at_its_address:
            return
        for requester_id in self._indirect_requests.pop(source.node_id, ()):
            requester = self._members.get(requester_id)
            if requester is not None:
                indirect_ack = IndirectAck(*self._outbox.header(), source.node_id)
                self._outbox.send(requester, indirect_ack)

    def forget(self, node_id: str) -> None:
        """Drops what is known of the path to a member that has been removed."""
        self.indirect_ids.discard(node_id)
        self._tcp_fallback.forget(node_id)

    def reset_timeout(self, peer: Peer) -> None:
        """Disregards a member's unanswered probes, so that its timeout and attempt count start over."""
        peer.ping_sent_ms = 0
        wait = self._waiting.get(peer.node_id)
        if wait is not None:
            wait.tries = 0
            wait.probed_by_link = wait.is_gossiped = False

    def _is_alive(self, peer: Peer) -> None:
        peer.ping_sent_ms = 0
        self._waiting.pop(peer.node_id, None)
        self._missed.discard(peer.node_id)
        self._listener.alive(peer)

    def receive_request(self, source: Peer, message: ProbeRequest) -> None:
        target = self._members.get(message.target_id)
        if target is None or target is source:
            return
        now_ms = self._env.now_ms
        if len(self._indirect_requests) >= INDIRECT_TARGETS_MAX:
            self._indirect_requests = {
                target_id: requesters
                for target_id, requesters in self._indirect_requests.items()
                if any(until_ms > now_ms for until_ms in requesters.values())
            }
        requesters = self._indirect_requests.get(target.node_id, {})
        if len(self._indirect_requests) < INDIRECT_TARGETS_MAX and len(requesters) < REQUESTERS_MAX:
            requesters[source.node_id] = now_ms + self._settings.node_timeout_ms
            self._indirect_requests[target.node_id] = requesters
            self.probe(target)

    def receive_indirect_ack(self, source: Peer, message: IndirectAck) -> None:
        peer = self._members.get(message.target_id)
        if peer is not None and peer is not source and peer.node_id in self._waiting:
            self._is_alive(peer)
            self.indirect_ids.add(peer.node_id)


@lru_cache(maxsize=8)
def _tries_among(members: int) -> int:
    return 2 + round(math.log10(members) / 2)


def period_ms(node_timeout_ms: int) -> int:
    return max(PERIOD_MIN_MS, min(PERIOD_MAX_MS, node_timeout_ms // 2))


def stall_ms(node_timeout_ms: int) -> int:
    """Returns how late a node's timer may fire before that counts as a stall."""
    return max(STALL_MIN_MS, node_timeout_ms // 10)


def accusation(peer: Peer) -> int:
    """Returns the member's SWIM incarnation number if this node considers it PFAIL or FAIL, otherwise 0.

    Probes and acks carry this value, so that a live member can refute it with a higher number.
    """
    return peer.incarnation if peer.seems_down() else 0
