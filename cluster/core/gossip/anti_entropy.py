"""Anti-entropy: finds and repairs differences between the cluster views of two nodes.

A view consists of versioned *facts*: each member's address, slot claim and FAIL state. The gossip that
spreads a fact (a rumor) can miss a node, so every probe and ack carries a hash of the sender's whole view. A
single mismatch may be a rumor in transit. When mismatches outnumber matches by two, this node starts an
exchange with the sender. The exchange has three messages:

1. This node sends a hash for each part of its view, a range of node ids (view_hash.py).
2. The other node replies with all its facts in the parts that differ.
3. This node sends back the facts of which it has a newer version.

Both nodes keep the newer versions, so afterwards they agree on those parts.

Views converge because each round of exchanges at least doubles the number of nodes that know a fact. A fact
that most nodes know reaches nearly all in two or three rounds. A node that lags sees mismatches with everyone
and asks, while the others mostly see matches and do not. So one lagging node costs one exchange, and after a
large partition heals each node starts a few exchanges per second.

The work is bounded. Hashes are updated incrementally. A part covers about MEMBERS_PER_PART members, so one
differing record costs the records of one part. A reply is limited to ANSWER_BYTES_MAX unless a single part is
larger (a new node asks for the whole view as one part). The remaining parts are requested after the reply is
merged, for as long as the exchanges bring new facts.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator

from starling.cluster.core.data.statistics import GossipStats
from starling.cluster.core.data.view_hash import is_count, part_bounds, parts_for
from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.gossip.claim_bursts import ClaimBursts
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.gossip.round_trip import RoundTrip
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.codec import fact_bytes
from starling.protocol.gossip.messages import (
    ClaimFact,
    Fact,
    FactKey,
    FailFact,
    MemberFact,
    Tombstone,
    UnknownFact,
    View,
    ViewRequest,
    fact_key,
)
from starling.protocol.values import component

PULL_PERIOD_MS = 300
RESHARD_PULL_PERIOD_MS = 3000
"""The period during a reshard, in which views always differ. It does not apply while a member is failing."""
DIFFERENCE_MIN_MS = 100
"""How long other nodes' views of the cluster must differ from ours before this node reconciles with one.

A shorter difference may just be gossip that is still in transit.
"""
TRIPS_MIN = 2
"""How long our view of the cluster must differ from other nodes' views before we reconcile them, measured in
network round trips.

This minimum matters on slow networks, where reconciling takes that long too.
"""
DIFFERENCES_MIN = 2
STANDING_MS = 1000
"""After this time, an unchanged difference is reconciled however many other members agree with us. A primary
probes its replicas so often that their matching hashes can cancel every mismatch.
"""
MEMBERS_PER_PART = 8
ANSWER_BYTES_MAX = 512 << 10


@component
class AntiEntropy:
    """Reconciles this node's view of the cluster with another node's, as the initiator or the responder.

    The `merge` callback applies one received update to our view and returns whether it was new.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _tombstones: parts.Tombstones
    _stats: GossipStats
    _round_trip: RoundTrip
    _gossip: Gossip
    _bursts: ClaimBursts
    _merge: Callable[[Fact, Peer], bool]

    def __post_init__(self) -> None:
        self._differences = 0
        self._differing_since_ms = 0
        self._pulled_ms = -PULL_PERIOD_MS
        self._away = False
        self._standing, self._standing_since_ms = (0, 0), 0

    def _count_comparison(self, view: int) -> None:
        differed = self._stats.differs_long
        self._stats.compared(self._env.now_ms, equal=view == self._members.view_hash)
        if differed and not self._stats.differs_long:
            self._outbox.emit(ClusterEvent("verbose", "Views of the cluster agree again", "views-agree"))
        elif self._stats.differs_long and not differed:
            self._outbox.emit(
                ClusterEvent("verbose", "Views of the cluster have differed for a long time", "views-differ")
            )

    def compare(self, peer: Peer, view: int) -> None:
        """Compares a member's view hash with ours, and reconciles the views if they keep differing."""
        self._count_comparison(view)
        now_ms = self._env.now_ms
        if view == self._members.view_hash:
            self._differences = max(0, self._differences - 1)
            return
        if not self._differences:
            self._differing_since_ms = now_ms
        # Count mismatches even if they arrive together. Two neighbors that missed the same rumor send each
        # other a matching hash in every period, which would otherwise cancel the count.
        self._differences = min(DIFFERENCES_MIN, self._differences + 1)
        wait_ms = TRIPS_MIN * self._round_trip.timeout_ms(1)
        has_lasted = now_ms - self._differing_since_ms >= max(DIFFERENCE_MIN_MS, wait_ms)
        differs = self._away or (self._differences >= DIFFERENCES_MIN and has_lasted)
        is_expected = self._bursts.is_resharding and not (self._away or self._members.failing)
        period_ms = RESHARD_PULL_PERIOD_MS if is_expected else PULL_PERIOD_MS
        if (self._is_standing(view) or differs) and now_ms - self._pulled_ms >= max(period_ms, wait_ms):
            self.pull(peer)

    def _is_standing(self, view: int) -> bool:
        """Watches one pair of differing hashes at a time, and returns whether this one has lasted."""
        pair, age_ms = (self._members.view_hash, view), self._env.now_ms - self._standing_since_ms
        if pair != self._standing and age_ms > 2 * STANDING_MS:
            self._standing, self._standing_since_ms, age_ms = pair, self._env.now_ms, 0
        return pair == self._standing and age_ms >= STANDING_MS

    def was_away(self) -> None:
        """Notes that this node was paused or has restarted and so has missed gossip. It will reconcile its
        view of the cluster with the first member whose view differs, without the usual wait.
        """
        self._away = True

    def pull(self, peer: Peer) -> None:
        """Starts to reconcile our view with a member's, by sending it our hashes."""
        self._pulled_ms = self._env.now_ms
        self._away = False
        self._differences, self._standing_since_ms = 0, self._env.now_ms
        self._ask(peer, spread=False)

    def exchange(self, peer: Peer) -> None:
        """Starts to reconcile our view of the cluster with that of a node that we have just met (CLUSTER
        MEET).

        Both nodes gossip what they learn to the members that they already knew.
        """
        self._ask(peer, spread=True)

    def _ask(self, peer: Peer, *, spread: bool) -> None:
        hashes = self._members.view.parts(parts_for(len(self._members.ids), MEMBERS_PER_PART))
        request = ViewRequest(*self._outbox.header(), hashes, spread, self._tombstones.entries)
        self._outbox.send(peer, request, reliable=True)

    def receive_request(self, source: Peer, message: ViewRequest) -> None:
        count = len(message.hashes)
        if not is_count(count):
            return
        ours = self._members.view.parts(count)
        differing = [part for part in range(count) if ours[part] != message.hashes[part]]
        # Start at a random part, so that nodes that ask at the same time get different parts and can get the
        # rest from each other.
        first = self._env.rng.randrange(len(differing)) if differing else 0
        sent: list[int] = []
        facts: list[Fact] = []
        bytes_left = ANSWER_BYTES_MAX
        for part in differing[first:] + differing[:first]:
            found = list(self._facts(part, count))
            bytes_left -= sum(map(fact_bytes, found))
            if sent and bytes_left < 0:
                break
            sent.append(part)
            facts += found
        more = len(sent) < len(differing)
        tombstones = () if message.tombstones == self._tombstones.entries else self._tombstones.entries
        self._send_view(source, facts, count, tuple(sent), tombstones, more=more, spread=message.spread)

    def receive_view(self, source: Peer, message: View) -> None:
        """Merges the membership, slot and FAIL updates that a member has sent from its view of the cluster.

        If the updates answer our request, this node sends back those of which it has a newer version.

        After CLUSTER MEET, this node also gossips what it has learned, so that two clusters can merge. It
        skips that if it had nothing new for the other node. In that case it is a lone node joining a cluster,
        whose members already have these updates.
        """
        is_answer = is_count(message.count) and _are_valid_parts(message.parts, message.count)
        facts = [fact for fact in message.facts if not isinstance(fact, UnknownFact)]
        newer = self._newer_facts(message, facts) if is_answer else []
        news = [fact for fact in facts if self._merge(fact, source)]
        if message.spread and (newer or not is_answer):
            for fact in news:
                self._gossip.spread(fact, (source.node_id,))
        if newer:
            self._send_view(source, newer, 0, (), (), more=False, spread=message.spread and bool(news))
        if is_answer and message.more and (news or newer):
            self._ask(source, spread=message.spread)

    def _newer_facts(self, message: View, facts: list[Fact]) -> list[Fact]:
        theirs: dict[FactKey, int] = {fact_key(fact): fact.version for fact in facts}
        return [
            fact
            for part in message.parts
            for fact in self._facts(part, message.count)
            if fact.version > theirs.get(fact_key(fact), -1)
        ]

    def _send_view(
        self,
        peer: Peer,
        facts: Iterable[Fact],
        count: int,
        indexes: tuple[int, ...],
        tombstones: tuple[Tombstone, ...],
        *,
        more: bool,
        spread: bool,
    ) -> None:
        """Sends updates from our view of the cluster to a member, over TCP.

        Node addresses go first, because the receiver ignores a slot claim or FAIL about a node that it does
        not know.
        """
        order = (MemberFact, ClaimFact, FailFact)
        ordered = tuple(sorted(facts, key=lambda fact: order.index(type(fact))))
        view = View(*self._outbox.header(), ordered, count, indexes, more, spread, tombstones)
        self._outbox.send(peer, view, reliable=True)

    def _facts(self, part: int, count: int) -> Iterator[Fact]:
        ids = self._members.ids
        begin, end = part_bounds(part, count)
        for node_id in ids[bisect_left(ids, begin) : bisect_left(ids, end)]:
            peer = self._members.peers.peek(node_id)
            yield peer.member_fact()
            yield peer.claim_fact()
            if peer.fail_holds():
                yield peer.fail_fact()


def _are_valid_parts(indexes: tuple[int, ...], count: int) -> bool:
    """Returns whether a peer's message names distinct, existing parts of a cluster view that is split into
    `count` parts. We reply for each part, so repeats could make our reply huge.
    """
    return len(set(indexes)) == len(indexes) and all(part < count for part in indexes)
