"""Gossips each change in the cluster to all members, at a cost of about one message per member.

A *fact* is a versioned statement about one node: its address, its slot claim, or that it is suspected or
FAIL. A *rumor* is a fact that is being spread. This is rumor mongering (Demers et al., "Epidemic algorithms
for replicated database maintenance", 1987) with explicit tracking of the recipients. It takes the place of
SWIM's piggybacking on probes. A node that must send a rumor to a set of members (its *duty*, see
delegation.py) splits the set among cluster-gossip-fanout forwarders. Each forwarder acks the rumor and
immediately splits its own part in the same way.

Up to BITMAP_MEMBERS members, the recipients are tracked in a bitmap over the sorted member ids. In a rumor
the bitmap marks every member that the receiver need not send to. In an ack it marks the members that the
receiver has taken responsibility for. In larger clusters the sorted ids form a ring, and a rumor carries the
end of the range that starts after the receiver.

Failure handling:

- A rumor or its ack is lost: the rumor is resent after a few round trips.
- A forwarder has missed probes or is PFAIL: it gets the rumor with an empty duty, and fewer retries.
- A forwarder is dead: after SENDS_BEFORE_TAKE_OVER attempts its part is split among the next forwarders, and
  after SENDS_MAX the forwarder is given up. (At 5% loss, three attempts in a row fail for one node in 8000,
  which is too often to give up.) If a forwarder acks and then dies, its part misses the rumor.
- Member lists differ, during a join or FORGET: the receiver cannot interpret the bitmap and accepts no duty,
  so the sender reaches that part itself. A ring range means the same to every node, but a node cannot send to
  a member that it does not know.
- The receiver already has the rumor, because two nodes started it: its ack marks only members in its own duty
  that lie between it and the sender, going forward around the ring. Otherwise several nodes could rely on
  each other in a cycle, and none would send. With this rule each node in the chain is closer to the recipient
  than the one before, so the last one sends the rumor itself.
- A newer version of a fact replaces the older one. A node that has the newer version acks the older one in
  full, which ends that rumor.

Bursts are rate limited, for example when half of a cluster fails. With more than BUSY_RUMORS new rumors in a
period, a node forwards only every GATHER_MS. It also starts all its own rumors at the same point of the ring,
so that rumors that arrive together are forwarded together. claim_bursts.py limits the rumors of a reshard.

Anti-entropy repairs what rumors miss (anti_entropy.py). A rumor ends when its whole duty is acked or given
up, and at the latest after 2*ceil(log2 N) periods (but no fewer than PERIODS_MIN).
"""

from __future__ import annotations

import heapq
import math
import zlib
from bisect import bisect_left
from collections.abc import Callable, Iterable
from dataclasses import field

from starling.cluster.core.data.rumor_trace import RumorTrace
from starling.cluster.core.data.statistics import GossipStats
from starling.cluster.core.gossip.delegation import Arc, Duty, Names, Part, Ring, covers, split
from starling.cluster.core.gossip.round_trip import RoundTrip
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.codec import DATAGRAM_BYTES_MAX, RUMORS_BYTES, RUMORS_MAX, rumor_bytes
from starling.protocol.gossip.messages import (
    FACT_KINDS,
    ClaimFact,
    Fact,
    FactKey,
    FailFact,
    MemberFact,
    Rumor,
    RumorAck,
    RumorAcks,
    Rumors,
    SuspectFact,
    UnknownFact,
    fact_key,
)
from starling.protocol.values import component, mutable

PERIOD_MS = 100
PERIODS_MIN = 10
BUSY_RUMORS = 16
GATHER_MS = 20
SENDS_BEFORE_TAKE_OVER = 3
SENDS_MAX = 5
SENDS_TO_SUSPECT = 2
BITMAP_MEMBERS = 64
ALL = (1 << 64) - 1


@mutable
class Spreading:
    """One cluster update (`fact`) that this node is gossiping, and who has it or still needs it.

    `has` holds the members known to have the update or to get it from another node; this node never sends it
    to them. `names` (ids) and `ranges` (id ranges) hold the recipients that this node is responsible for,
    whether or not it has reached them. `is_unsent` marks an update that originated here and has not been sent
    yet.
    """

    fact: Fact
    expires_ms: int
    has: set[str] = field(default_factory=set)
    names: set[str] = field(default_factory=set)
    ranges: list[Arc] = field(default_factory=list)
    is_unsent: bool = False

    def accept_duty(self, duty: Duty) -> Duty | None:
        """Makes this node responsible for forwarding the gossip update to the members in `duty`.

        Returns the members that this node must now send it to. Returns None if each one already has the
        update or was already our responsibility.
        """
        if isinstance(duty, Names):
            new = tuple(
                node_id for node_id in duty.ids if node_id not in self.has and node_id not in self.names
            )
            self.names.update(new)
            return Names(new) if new else None
        if isinstance(duty, Arc):
            if any(covers(arc, duty) for arc in self.ranges):
                return None
            self.ranges.append(duty)
        # A Ring duty is not recorded. This node is on the ring too, and may later be handed a range of it by
        # a forwarder that relies on it to cover that range.
        return duty

    def open_names(self, duty: Names) -> Names:
        """Returns the members in `duty`, a list of recipients, that are not yet known to have this update."""
        return Names(tuple(node_id for node_id in duty.ids if node_id not in self.has))


@mutable
class _Batch:
    """The gossip updates sent to one node in one datagram, each with the members that the node must forward
    it to. The batch is kept for resending until it is acked.
    """

    forwarder: str
    items: list[tuple[Spreading, Names | Arc]]
    sent_ms: int
    due_ms: int
    sends: int = 1


@component
class Gossip:
    """Sends, forwards and acks rumors: gossip messages about a node's address, slots or failure.

    The `merge` callback applies a received update to our view of the cluster and returns whether it was new.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _stats: GossipStats
    _rumor_trace: RumorTrace
    _round_trip: RoundTrip
    _merge: Callable[[Fact, Peer], bool]

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._spreading: dict[FactKey, Spreading] = {}
        self._open: list[tuple[Spreading, Duty]] = []
        self._batches: dict[int, _Batch] = {}
        self._due: list[tuple[int, int]] = []
        self._number = 0
        self._swept_ms = self._env.now_ms
        self._hashed: tuple[tuple[str, ...], int] = ((), 0)
        self._period = 0
        self._started = [0, 0]
        """How many updates this node began to gossip in the current PERIOD_MS interval and in the previous
        one. It is used to detect bursts.
        """
        self._held_until_ms = 0

    @property
    def open_rumors(self) -> int:
        """The number of gossip updates that this node has yet to send or is awaiting acks for."""
        found = {fact_key(spreading.fact) for spreading, _ in self._open if self._is_current(spreading)}
        for sent in self._batches.values():
            found |= {fact_key(each.fact) for each, _ in sent.items if self._is_current(each)}
        return len(found)

    # Starting and stopping rumors

    def spread(self, fact: Fact, has: tuple[str, ...] = ()) -> None:
        """Starts to gossip an update (`fact`) to all members except those in `has`, which already have it.

        It replaces any older version of the update that is still being gossiped.
        """
        key = fact_key(fact)
        current = self._current(key)
        if current is not None and current.fact.version >= fact.version:
            return
        if current is not None and current.is_unsent and not has and not current.has:
            # On a busy node a fact can change many times before it is first sent, so update it in place.
            current.fact = fact
            self._count_started(1)
            return
        spreading = self._begin(fact)
        spreading.has.update(has)
        spreading.is_unsent = self._accept_duty(spreading, self._all_members(fact))

    def forget(self, node_id: str) -> None:
        """Stops gossiping any update about this node id, after CLUSTER FORGET has removed it."""
        for key in [key for key in self._spreading if key[1] == node_id]:
            del self._spreading[key]

    def clear(self) -> None:
        self._spreading.clear()
        self._open.clear()
        self._batches.clear()

    def _begin(self, fact: Fact) -> Spreading:
        self._sweep()
        self._count_started(1)
        self._stats.rumors += 1
        periods = max(PERIODS_MIN, 2 * math.ceil(math.log2(len(self._members.ids))))
        spreading = Spreading(fact, self._env.now_ms + periods * PERIOD_MS)
        self._spreading[fact_key(fact)] = spreading
        return spreading

    def _count_started(self, count: int) -> None:
        period = self._env.now_ms // PERIOD_MS
        if period != self._period:
            self._started = [0, self._started[0] if period == self._period + 1 else 0]
            self._period = period
        self._started[0] += count

    def _is_busy(self) -> bool:
        self._count_started(0)
        return max(self._started) > BUSY_RUMORS

    def _sweep(self) -> None:
        """Drops the gossip updates whose time for spreading is over. It scans at most once a second."""
        now_ms = self._env.now_ms
        if now_ms - self._swept_ms >= PERIODS_MIN * PERIOD_MS:
            self._swept_ms = now_ms
            self._spreading = {
                key: spreading for key, spreading in self._spreading.items() if spreading.expires_ms > now_ms
            }

    def _current(self, key: FactKey) -> Spreading | None:
        spreading = self._spreading.get(key)
        return spreading if spreading is not None and self._env.now_ms < spreading.expires_ms else None

    def _is_current(self, spreading: Spreading) -> bool:
        return self._current(fact_key(spreading.fact)) is spreading

    def _accept_duty(self, spreading: Spreading, duty: Duty) -> bool:
        """Queues a gossip update for the members in `duty`, except those that already have it or that it was
        queued for before. Returns whether any were left.
        """
        new = spreading.accept_duty(duty)
        if new is not None:
            self._open.append((spreading, new))
        return new is not None

    def _all_members(self, fact: Fact) -> Duty:
        member_ids = self._members.ids
        if len(member_ids) > BITMAP_MEMBERS and self._is_busy():
            return Ring(0)
        if len(member_ids) > BITMAP_MEMBERS:
            # Facts that are announced together get the same seed, so that they share datagrams: the facts of
            # one node at one version, or the FAILs that were counted over one member list.
            subject = (
                fact.member_list_hash if isinstance(fact, FailFact) else f"{fact.node_id} {fact.version}"
            )
            return Ring(zlib.crc32(str(subject).encode()))
        return self._names(fact, member_ids)

    def _names(self, fact: Fact, ids: tuple[str, ...]) -> Names:
        """Returns the members of `ids` that should be sent the gossip update `fact`, in id order starting
        after this node.

        This node is left out. The node that the update is about is left out too, unless the update marks it
        FAIL. For other updates, that node is either the author or a suspect that does not answer.
        """
        me = self._me.node_id
        author = fact.node_id if isinstance(fact, MemberFact | ClaimFact | SuspectFact) else ""
        others = [node_id for node_id in ids if node_id not in (me, author)]
        start = bisect_left(others, me)
        return Names((*others[start:], *others[:start]))

    # Receiving

    def receive_rumors(self, source: Peer, message: Rumors) -> None:
        acks: list[RumorAck] = [RumorAck(has_fact=False, notified=0)] * len(message.rumors)
        # Merge member facts first, because other facts about an unknown node are rejected.
        order = sorted(
            range(len(message.rumors)), key=lambda at: not isinstance(message.rumors[at].fact, MemberFact)
        )
        for at in order:
            acks[at] = self._receive(source, message.rumors[at])
        answer = RumorAcks(*self._outbox.header(), message.number, self._members_hash(), tuple(acks))
        self._outbox.answer(source, answer)

    def _receive(self, source: Peer, rumor: Rumor) -> RumorAck:
        fact = rumor.fact
        if isinstance(fact, UnknownFact):
            # Ack without agreeing to forward the rumor, so that the sender reaches those members itself.
            return RumorAck(has_fact=True, notified=0)
        news = self._merge(fact, source)
        if fact.node_id not in self._members.peers:
            # The subject is not a known member yet. A negative ack makes the sender retry.
            return RumorAck(has_fact=False, notified=0)
        current = self._current(fact_key(fact))
        if current is None or current.fact.version < fact.version:
            if not news and not self._holds(fact):
                # Our view has a newer version, so this rumor ends here.
                return RumorAck(has_fact=True, notified=ALL)
            current = self._begin(fact)
            self._rumor_trace.add(self._env.now_ms, fact, source.node_id)
            first = True
        elif current.fact.version > fact.version:
            return RumorAck(has_fact=True, notified=ALL)
        else:
            first = False
        current.has.add(source.node_id)
        if rumor.member_list_hash:
            return self._accept_bitmap(source, current, rumor, first=first)
        if rumor.until:
            self._accept_duty(current, Arc(self._me.node_id, rumor.until))
        elif news:
            self._accept_duty(current, self._all_members(fact))
        return RumorAck(has_fact=True, notified=ALL)

    def _accept_bitmap(self, source: Peer, current: Spreading, rumor: Rumor, *, first: bool) -> RumorAck:
        member_ids = self._members.ids
        if len(member_ids) > BITMAP_MEMBERS or rumor.member_list_hash != self._members_hash():
            return RumorAck(has_fact=True, notified=0)
        if first:
            notified = {node_id for index, node_id in enumerate(member_ids) if rumor.notified >> index & 1}
            current.has |= notified
            rest = tuple(node_id for node_id in member_ids if node_id not in notified)
            self._accept_duty(current, self._names(current.fact, rest))
        me = self._bitmap({self._me.node_id})
        before, until = 2 * me - 1, self._bitmap({source.node_id}) - 1
        behind = until & ~before if before <= until else until | ~before
        return RumorAck(has_fact=True, notified=me | self._bitmap(current.names) & behind)

    def _holds(self, fact: Fact) -> bool:
        """Returns whether our view already contains exactly this version of an update."""
        peer = self._members.peers[fact.node_id]
        match fact:
            case MemberFact():
                return fact.incarnation == peer.incarnation
            case ClaimFact():
                return fact.version == peer.claim_version
            case FailFact():
                return peer.fail_holds() and fact.incarnation == peer.failed_incarnation
            case _:
                return False

    def receive_acks(self, source: Peer, message: RumorAcks) -> None:
        sent = self._batches.get(message.number)
        if sent is None or sent.forwarder != source.node_id or len(message.acks) != len(sent.items):
            return
        del self._batches[message.number]
        if sent.sends == 1:
            self._round_trip.sample(self._env.now_ms - sent.sent_ms)
        for (spreading, part), ack in zip(sent.items, message.acks, strict=True):
            if self._is_current(spreading):
                self._acknowledged(sent, spreading, part, ack, message.member_list_hash)

    def _acknowledged(
        self, sent: _Batch, spreading: Spreading, part: Names | Arc, ack: RumorAck, members_hash: int
    ) -> None:
        if ack.has_fact:
            spreading.has.add(sent.forwarder)
        else:
            self._try_again(sent, spreading, part)
        if isinstance(part, Names):
            if members_hash == self._members_hash():
                ids = self._members.ids
                spreading.has.update(ids[index] for index in range(len(ids)) if ack.notified >> index & 1)
            part = spreading.open_names(part)
            if not part.ids:
                return
        elif ack.notified:
            return
        self._open.append((spreading, part))

    def _try_again(self, sent: _Batch, spreading: Spreading, part: Names | Arc) -> None:
        """Schedules an update to be resent to a node that does not yet know the member it is about."""
        without_duty = [(spreading, _empty_duty(part, sent.forwarder))]
        self._await_ack(_Batch(sent.forwarder, without_duty, sent.sent_ms, 0, sent.sends))

    # Sending

    def deadline_ms(self) -> int | None:
        due_ms = self._repeat_ms()
        if self._open:
            return self._held_until_ms if due_ms is None else min(due_ms, self._held_until_ms)
        return due_ms

    def _repeat_ms(self) -> int | None:
        while self._due:
            due_ms, number = self._due[0]
            sent = self._batches.get(number)
            if sent is not None and sent.due_ms == due_ms:
                return due_ms
            heapq.heappop(self._due)
        return None

    def tick(self) -> None:
        """Resends the gossip messages whose acks have timed out.

        This runs only on the timer and not after each received message, because a stalled node would
        otherwise resend gossip whose acks are already waiting in its socket.
        """
        while (due_ms := self._repeat_ms()) is not None and due_ms <= self._env.now_ms:
            _, number = heapq.heappop(self._due)
            self._repeat(number, self._batches.pop(number))

    def flush(self) -> None:
        """Sends the queued gossip updates, batching several into each datagram."""
        if not self._open or self._env.now_ms < self._held_until_ms:
            return
        if self._is_busy():
            me = self._me.node_id
            has_others_news = any(spreading.fact.node_id != me for spreading, _ in self._open)
            self._held_until_ms = self._env.now_ms + (GATHER_MS if has_others_news else PERIOD_MS)
        duties, self._open = self._open, []
        splits: dict[tuple[Duty, bool], list[Part]] = {}
        loads: dict[str, list[tuple[Spreading, Names | Arc]]] = {}
        for spreading, duty in duties:
            if spreading.is_unsent:
                spreading.is_unsent = False
                self._rumor_trace.add(self._env.now_ms, spreading.fact)
            if isinstance(duty, Names):
                duty = spreading.open_names(duty)
            # Rumors with the same duty are split the same way, so that they share datagrams.
            key = (duty, isinstance(spreading.fact, SuspectFact))
            if key not in splits:
                # Members that may be dead are not sent suspicions about other members.
                is_leaf = _never if key[1] else self._is_leaf
                fanout, member_ids = self._env.settings.gossip_fanout, self._members.ids
                splits[key] = split(duty, fanout, member_ids, self._can_forward, is_leaf)
            for forwarder, part in splits[key]:
                loads.setdefault(forwarder, []).append((spreading, part))
        for forwarder, items in loads.items():
            self._send(forwarder, items)

    def _can_forward(self, node_id: str) -> bool:
        return (
            node_id != self._me.node_id and node_id in self._members.peers and not self._is_suspect(node_id)
        )

    def _is_leaf(self, node_id: str) -> bool:
        """Returns whether a member is suspected but not FAIL, and so gets gossip but forwards none."""
        peer = self._members.failing.get(node_id)
        return self._is_suspect(node_id) and (peer is None or not peer.fail_holds())

    def _is_suspect(self, node_id: str) -> bool:
        peer = self._members.failing.get(node_id)
        if peer is not None and peer.seems_down():
            return True
        rumor = self._current((FACT_KINDS[SuspectFact], node_id))
        return rumor is not None and rumor.fact.version >= self._members.peers.peek(node_id).incarnation

    def _repeat(self, number: int, sent: _Batch) -> None:
        items = [item for item in sent.items if self._is_current(item[0])]
        # A forwarder that got the fact from another node has not agreed to forward it to these members, so
        # choose new forwarders for them.
        self._open += [item for item in items if sent.forwarder in item[0].has]
        items = [item for item in items if sent.forwarder not in item[0].has]
        if self._members.get(sent.forwarder) is None:
            # The forwarder has been forgotten, but the members that it was to forward to still need the
            # rumor.
            self._open += items
            return
        if sent.sends <= SENDS_BEFORE_TAKE_OVER and self._is_suspect(sent.forwarder):
            self._open += items
            if sent.sends >= SENDS_TO_SUSPECT:
                return
            items = [(spreading, _empty_duty(part, sent.forwarder)) for spreading, part in items]
        elif sent.sends == SENDS_BEFORE_TAKE_OVER:
            # Reach the forwarder's recipients through other forwarders, so that they stop waiting for it.
            self._open += items
            items = [(spreading, _empty_duty(part, sent.forwarder)) for spreading, part in items]
        if items and sent.sends < SENDS_MAX:
            sent.items = items
            sent.sends += 1
            self._send_batch(sent, [self._rumor(*item) for item in items], number)

    def _send(self, forwarder: str, items: list[tuple[Spreading, Names | Arc]]) -> None:
        """Sends updates, each with the members to forward it to, in as few datagrams as possible."""
        batch: list[tuple[Spreading, Names | Arc]] = []
        rumors: list[Rumor] = []
        bytes_left = DATAGRAM_BYTES_MAX - RUMORS_BYTES
        for item in items:
            rumor = self._rumor(*item)
            size = rumor_bytes(rumor)
            is_full = size > bytes_left or len(batch) == RUMORS_MAX
            if batch and is_full and not (len(batch) == 1 and _share_link(rumors[0], rumor)):
                self._send_batch(_Batch(forwarder, batch, self._env.now_ms, 0), rumors)
                batch, rumors, bytes_left = [], [], DATAGRAM_BYTES_MAX - RUMORS_BYTES
            batch.append(item)
            rumors.append(rumor)
            bytes_left -= size
        self._send_batch(_Batch(forwarder, batch, self._env.now_ms, 0), rumors)

    def _send_batch(self, sent: _Batch, rumors: Iterable[Rumor], number: int = 0) -> None:
        peer = self._members.get(sent.forwarder)
        if peer is None:
            return
        number = self._await_ack(sent, number)
        self._outbox.send(peer, Rumors(*self._outbox.header(), number, tuple(rumors)))

    def _await_ack(self, sent: _Batch, number: int = 0) -> int:
        """Starts a batch's ack timeout, and returns the number to be acked: a new one if `number` is 0."""
        if not number:
            number = self._number = self._number % 0xFFFFFFFF + 1
        sent.due_ms = self._env.now_ms + self._round_trip.timeout_ms(sent.sends)
        self._batches[number] = sent
        heapq.heappush(self._due, (sent.due_ms, number))
        return number

    def _rumor(self, spreading: Spreading, part: Names | Arc) -> Rumor:
        if isinstance(part, Arc):
            return Rumor(spreading.fact, until=part.until)
        recipients = self._bitmap(set(part.ids))
        everyone = (1 << len(self._members.ids)) - 1
        return Rumor(spreading.fact, self._members_hash(), everyone & ~recipients & ALL)

    # The member list

    def _members_hash(self) -> int:
        """Returns a nonzero hash of the member ids, by which two nodes check that they read a bitmap of
        members the same way. Returns 0 if the cluster is too large for gossip to use such bitmaps.
        """
        member_ids = self._members.ids
        if len(member_ids) > BITMAP_MEMBERS:
            return 0
        if self._hashed[0] is not member_ids:
            self._hashed = (member_ids, zlib.crc32("".join(member_ids).encode()) | 1)
        return self._hashed[1]

    def _bitmap(self, ids: set[str]) -> int:
        bitmap = 0
        for node_id in ids:
            index = self._members.index(node_id)
            if index is not None and index < BITMAP_MEMBERS:
                bitmap |= 1 << index
        return bitmap


def _empty_duty(part: Names | Arc, forwarder: str) -> Names | Arc:
    """Returns an empty set of recipients in the same form as `part`: an id list or an id range."""
    return Names(()) if isinstance(part, Names) else Arc(forwarder, forwarder)


def _share_link(first: Rumor, second: Rumor) -> bool:
    """Returns whether these are a claim that is too large for a datagram and the member fact that was
    announced with it. The claim needs a TCP message anyway, which can then carry both.
    """
    claim, member = (first, second) if isinstance(first.fact, ClaimFact) else (second, first)
    return (
        isinstance(claim.fact, ClaimFact)
        and isinstance(member.fact, MemberFact)
        and (claim.fact.node_id, claim.fact.version) == (member.fact.node_id, member.fact.version)
        and RUMORS_BYTES + rumor_bytes(claim) > DATAGRAM_BYTES_MAX
    )


def _never(_node_id: str) -> bool:
    return False
