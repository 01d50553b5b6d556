"""Carries PUBLISH to all nodes, and SPUBLISH to the nodes of the publisher's shard.

In a small cluster the publisher sends to every member. In a larger one PUBLISH follows the tree that rumors
use (delegation.py): the ring of ids after the publisher is split among cluster-gossip-fanout forwarders, each
of which splits its range again. All trees have the same shape, so a node keeps links to the same few others.
Either way a message costs one frame per node, and a frame holds all that was published in one loop iteration.

Every hop keeps a frame until it is acknowledged (outbox.py), and the receiver restores the
publisher's order (inbox.py). After two timeouts the range of a silent forwarder goes to the next ones,
so that a paused or dead node delays only its own subscribers.

Messages for a member are dropped, counted and reported (losses.py) when:
- it is marked FAIL, or acknowledges nothing for twice the node timeout;
- its backlog exceeds cluster-link-sendbuf-limit.
A forwarder that dies loses what it had acknowledged but not forwarded. The receivers count that as a gap.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import field, replace
from operator import itemgetter

from starling.cluster.core.admin_commands import Publish
from starling.cluster.core.data.statistics import GossipStats
from starling.cluster.core.gossip.delegation import Arc, split
from starling.cluster.core.gossip.round_trip import RoundTrip
from starling.cluster.core.peers import Peer
from starling.cluster.core.pubsub.inbox import Inbox
from starling.cluster.core.pubsub.losses import Losses
from starling.cluster.core.pubsub.outbox import WINDOW_BYTES, Frame, PublishOutbox, QueuedBytes
from starling.cluster.core.state import parts
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.codec import FRAME_BYTES_MAX, PUBLICATIONS_MAX
from starling.protocol.values import component, mutable

DIRECT_NODES_MAX = 10
"""In a cluster of up to this many nodes, PUBLISH is sent directly to every node instead of being forwarded.
"""

ACK_DELAY_MS = 20
"""How long an ack is delayed, so that one ack can cover several frames."""

WAIT_MIN_MS = 300
"""The shortest retransmission timeout. TCP has resent a lost segment by then."""

ROUND_TRIPS = 4
TIMEOUTS_BEFORE_BYPASS = 2
LOG_PERIOD_MS = 5000

FRAME_BYTES = 64 << 10
"""The most payload bytes in a cluster bus frame that batches several Pub/Sub messages."""

MESSAGE_BYTES_MAX = FRAME_BYTES_MAX - FRAME_BYTES
"""The largest Pub/Sub message that is sent in one cluster bus frame. Larger ones are sent in fragments."""

FRAGMENT_BYTES = 1 << 20


@mutable
class _Receiver:
    """The Pub/Sub messages that are queued for one member, and a record of those that were dropped.

    `dropped` maps each publishing node to the id of its current process (`life`) and the sequence number up
    to which its messages for this member were dropped. `last_dropped` identifies the last dropped message, so
    that a fragmented one is counted once.
    """

    outbox: PublishOutbox
    dropped: dict[str, tuple[int, int]] = field(default_factory=dict)
    last_dropped: tuple[object, ...] = ()


@component
class Publishing:
    """Sends our clients' messages, forwards those of other nodes, and delivers them to our subscribers."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _stats: GossipStats

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        # Separate from the probes' estimate, because these acknowledgements are delayed on purpose.
        self._round_trip = RoundTrip()
        self.losses = Losses(self._env, self._outbox, self._members)
        self._inbox = Inbox(self._env, self._outbox, self._stats, self.losses)
        self._life = 0
        self._next = {False: 1, True: 1}
        """The next sequence number for PUBLISH (key False) and SPUBLISH (key True)."""
        self.unsent: list[tuple[bytes, bytes, bool]] = []
        """What our clients have published since the last flush(), as (channel, message, is sharded). The
        command handlers append to this list directly, which costs far less than an admin command.
        """
        self._receivers: dict[str, _Receiver] = {}
        self._waiting: dict[str, PublishOutbox] = {}
        self._runs: dict[str, tuple[int, int]] = {}
        self._acks_due: dict[str, int] = {}
        self._next_log_ms = 0
        self._queued = QueuedBytes()

    def size_bytes(self) -> int:
        """Returns the memory of the messages that wait to be acknowledged or delivered."""
        return self._queued.total + self._inbox.size_bytes()

    # Messages from our own clients

    def publish(self, command: Publish) -> None:
        self.unsent.append((command.channel, command.message, command.sharded))

    def flush(self, after: tuple[str, int]) -> int | None:
        """Sends the Pub/Sub messages that our clients have published since the last call. They follow the
        writes up to `after`, a replication ID and offset.

        Returns the time of the next Pub/Sub timer, or None if nothing was published or no timer is pending.
        """
        if not self.unsent:
            return None
        written = self.unsent.copy()
        self.unsent.clear()
        me = self._me.node_id
        # A `life` identifies one run of the process. An incarnation works, because restarts never reuse one.
        self._life = self._life or self._me.incarnation
        for sharded in dict.fromkeys(map(itemgetter(2), written)):
            direct_ids = self._direct_ids(sharded=sharded)
            if direct_ids == []:
                continue
            publications = [bus.Publication(*each[:2]) for each in written if each[2] == sharded]
            kind = bus.ShardBatch if sharded else bus.Published
            for batch, part, fragments in _frames(publications):
                first = self._next[sharded]
                self._next[sharded] += len(batch)
                message = kind(me, 0, me, self._life, first, batch, 0, me, 0, part, fragments, *after)
                if direct_ids is None:
                    self._forward(message, Arc(me, self._members.ids[(self._members.index(me) or 0) - 1]))
                for node_id in direct_ids or ():
                    self._send_to_leaf(self._members.peers[node_id], message)
        return self.deadline_ms()

    def _direct_ids(self, *, sharded: bool) -> list[str] | None:
        """Returns the ids of the nodes to which this node sends a PUBLISH or, if `sharded`, an SPUBLISH
        directly.

        Returns None if the cluster is so large that a PUBLISH is forwarded through other nodes.
        """
        ids: Iterable[str] = self._members.ids
        if sharded:
            primary_id = self._me.primary_id or self._me.node_id
            ids = (primary_id, *self._members.replica_index.of(primary_id))
        elif len(self._members.ids) > DIRECT_NODES_MAX:
            return None
        return [node_id for node_id in ids if self._members.get(node_id) is not None]

    # Sending

    def _forward(self, message: bus.Published, duty: Arc) -> None:
        """Forwards a frame to the id range `duty`, split among a few members that each forward a share."""
        leaves: list[Peer] = []

        def can_forward(node_id: str) -> bool:
            peer = self._members.get(node_id)
            if peer is None:
                return False
            if peer.failing or self._is_silent(node_id):
                leaves.append(peer)
                return False
            return True

        for node_id, part in split(duty, self._settings.gossip_fanout, self._members.ids, can_forward):
            assert isinstance(part, Arc)
            self._enqueue(self._members.peers[node_id], message, part.until)
        for peer in leaves:
            self._send_to_leaf(peer, message)

    def _is_silent(self, node_id: str) -> bool:
        receiver = self._receivers.get(node_id)
        return receiver is not None and receiver.outbox.timeouts >= TIMEOUTS_BEFORE_BYPASS

    def _send_to_leaf(self, peer: Peer, message: bus.Published) -> None:
        if peer.fail_holds():
            self._count_dropped(peer.node_id, message)
        else:
            self._enqueue(peer, message, peer.node_id)

    def _receiver(self, node_id: str) -> _Receiver:
        receiver = self._receivers.get(node_id)
        if receiver is None:
            # A random start, so that a restarted sender does not reuse numbers.
            outbox = PublishOutbox(self._env.rng.getrandbits(48), self._queued)
            receiver = self._receivers[node_id] = _Receiver(outbox)
        return receiver

    def _enqueue(self, peer: Peer, message: bus.Published, until: str) -> None:
        outbox = self._receiver(peer.node_id).outbox
        numbered = type(message)(
            *self._outbox.header(), message.origin, message.life, message.first, message.publications,
            outbox.next_number, until, 0, message.part, message.parts, message.replication_id, message.offset,
        )  # fmt: skip
        outbox.add(numbered)
        self._fill_window(peer, outbox)
        if 0 < self._settings.link_sendbuf_limit < outbox.backlog_bytes:
            if self._env.now_ms >= self._next_log_ms:
                self._next_log_ms = self._env.now_ms + LOG_PERIOD_MS
                reason = "cluster-link-sendbuf-limit is exceeded"
                self._outbox.trace("warning", f"Dropping published messages for {peer.node_id}: {reason}.")
            self._stats.sendbuf_overflows += 1
            self._stats.overflowed_frames += len(outbox.in_flight) + len(outbox.backlog)
            self._give_up(peer.node_id, outbox)

    def _fill_window(self, peer: Peer, outbox: PublishOutbox) -> None:
        window_bytes = min(WINDOW_BYTES, self._settings.link_sendbuf_limit or WINDOW_BYTES)
        frames = outbox.fill_window(self._env.now_ms, window_bytes)
        if outbox.in_flight:
            self._waiting[peer.node_id] = outbox
        else:
            self._waiting.pop(peer.node_id, None)
        self._transmit(peer, frames)

    def _transmit(self, peer: Peer, frames: list[Frame]) -> None:
        for frame in frames:
            message = replace(frame.message, floor=self._floor(peer.node_id, frame.message))
            self._outbox.send(peer, message, reliable=True)

    def _floor(self, node_id: str, message: bus.Published) -> int:
        """Returns the lowest sequence number that the member `node_id` should still wait for from this
        frame's publisher.

        Pub/Sub messages with lower numbers have already been acked or dropped.
        """
        receiver = self._receivers[node_id]
        kind, origin = type(message), message.origin
        if origin == self._me.node_id and (
            kind is bus.ShardBatch or len(self._members.ids) <= DIRECT_NODES_MAX
        ):
            # There is no other path, so only what is still in flight can come.
            in_flight = (frame.message for frame in receiver.outbox.in_flight.values())
            return next(each.first for each in in_flight if type(each) is kind and each.origin == origin)
        life, end = receiver.dropped.get(origin, (0, 0))
        return end if life == message.life else 0

    def receive_ack(self, source: Peer, message: bus.PublishAck) -> None:
        receiver = self._receivers.get(source.node_id)
        if receiver is None:
            return
        outbox, now_ms = receiver.outbox, self._env.now_ms
        last = outbox.in_flight.get(message.last)
        if last is not None and not last.is_retransmitted and not outbox.timeouts:
            self._round_trip.sample(now_ms - last.sent_ms)
        self._transmit(source, outbox.acknowledge(now_ms, message))
        self._fill_window(source, outbox)

    def _time_out(self, peer: Peer, outbox: PublishOutbox) -> None:
        now_ms = self._env.now_ms
        is_lost = outbox.timeouts and now_ms - outbox.progress_ms > 2 * self._settings.node_timeout_ms
        if is_lost or peer.fail_holds():
            self._give_up(peer.node_id, outbox)
            return
        frames = outbox.time_out(now_ms)
        if outbox.timeouts == TIMEOUTS_BEFORE_BYPASS:
            self._bypass(peer.node_id, outbox.frames())
        self._transmit(peer, frames)

    def _bypass(self, node_id: str, frames: list[Frame]) -> None:
        """Reroutes through other members the frames that the unresponsive `node_id` was to forward."""
        for frame in frames:
            message = frame.message
            if message.until != node_id:
                frame.message = replace(message, until=node_id)
                self._forward(message, Arc(node_id, message.until))

    def _give_up(self, node_id: str, outbox: PublishOutbox) -> None:
        self._waiting.pop(node_id, None)
        frames = outbox.clear()
        for frame in frames:
            self._count_dropped(node_id, frame.message)
        self._bypass(node_id, frames)

    def _count_dropped(self, node_id: str, message: bus.Published) -> None:
        receiver = self._receiver(node_id)
        identity = type(message), message.origin, message.life, message.first - message.part
        if identity != receiver.last_dropped:
            receiver.last_dropped = identity
            self._stats.publish_dropped += len(message.publications)
        if type(message) is bus.Published:
            self.losses.note_dropped(node_id)
            end = message.life, message.first + len(message.publications)
            receiver.dropped[message.origin] = max(end, receiver.dropped.get(message.origin, end))

    # Receiving

    def receive(self, source: Peer, message: bus.Published) -> None:
        if not self._is_news(source, message.number):
            self._stats.note_duplicates(len(message.publications))
            return
        if message.origin == self._me.node_id:
            return
        if message.until != self._me.node_id and type(message) is bus.Published:
            self._forward(message, Arc(self._me.node_id, message.until))
        if self._members.get(message.origin) is not None and message.life <= bus.COUNTER_MAX:
            self._inbox.take(message)
        else:
            self.losses.note_missed(self._env.now_ms)
            self._stats.publish_dropped += len(message.publications)

    def _is_news(self, source: Peer, number: int) -> bool:
        """Schedules the ack for a received Pub/Sub frame, and returns False if the frame is a known
        duplicate.

        Only the latest range of consecutive frame numbers from each sender is remembered.
        """
        first, last = self._runs.get(source.node_id, (number, number - 1))
        is_news = not first <= number <= last
        if is_news and number != last + 1:
            # An ack covers one range of consecutive frames, so the previous range needs its own.
            if source.node_id in self._acks_due:
                self._send_ack(source.node_id)
            first = number
        self._runs[source.node_id] = (first, number if is_news else last)
        self._acks_due.setdefault(source.node_id, self._env.now_ms + ACK_DELAY_MS)
        return is_news

    def _send_ack(self, node_id: str) -> None:
        del self._acks_due[node_id]
        peer = self._members.get(node_id)
        if peer is not None:
            self._outbox.send(peer, bus.PublishAck(*self._outbox.header(), *self._runs[node_id]))

    # Timers

    def deadline_ms(self) -> int | None:
        due_ms, report_ms = self._inbox.deadline_ms(), self.losses.due_ms
        if report_ms is not None and (due_ms is None or report_ms < due_ms):
            due_ms = report_ms
        if not self._acks_due and not self._waiting:
            return due_ms
        timeout_ms = self._timeout_ms()
        deadlines = [outbox.deadline_ms(timeout_ms) for outbox in self._waiting.values()]
        deadlines += self._acks_due.values()
        return min(deadlines if due_ms is None else [due_ms, *deadlines])

    def _timeout_ms(self) -> int:
        return max(WAIT_MIN_MS, ROUND_TRIPS * self._round_trip.timeout_ms(1))

    def tick(self) -> None:
        now_ms = self._env.now_ms
        for node_id in [node_id for node_id, due_ms in self._acks_due.items() if due_ms <= now_ms]:
            self._send_ack(node_id)
        for node_id, outbox in list(self._waiting.items()):
            if outbox.in_flight and outbox.deadline_ms(self._timeout_ms()) <= now_ms:
                self._time_out(self._members.peers[node_id], outbox)
        self._inbox.tick()
        self.losses.tick()

    def forget(self, node_id: str) -> None:
        if node_id in self._waiting:
            self._give_up(node_id, self._waiting[node_id])
        self._inbox.forget(node_id)
        for table in (self._receivers, self._runs, self._acks_due):
            table.pop(node_id, None)


def _frames(publications: list[bus.Publication]) -> Iterator[tuple[tuple[bus.Publication, ...], int, int]]:
    """Packs Pub/Sub messages into cluster bus frames, batching small ones and fragmenting large ones.

    Yields each frame's messages, fragment index and fragment count. Both numbers are 0 if it is not a
    fragment.
    """
    batch: list[bus.Publication] = []
    batch_bytes = 0
    for publication in publications:
        size = len(publication.channel) + len(publication.message)
        if batch and (batch_bytes + size > FRAME_BYTES or len(batch) == PUBLICATIONS_MAX):
            yield tuple(batch), 0, 0
            batch, batch_bytes = [], 0
        if size <= MESSAGE_BYTES_MAX:
            batch.append(publication)
            batch_bytes += size
            continue
        starts = range(0, max(len(publication.channel), len(publication.message)), FRAGMENT_BYTES)
        for part, start in enumerate(starts):
            piece = slice(start, start + FRAGMENT_BYTES)
            yield (
                (bus.Publication(publication.channel[piece], publication.message[piece]),),
                part,
                len(starts),
            )
    if batch:
        yield tuple(batch), 0, 0
