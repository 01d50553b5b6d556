"""Who is in the cluster: MEET, JOIN, ADDR, FORGET, RESET.

A handshake has three steps, so that either both nodes become members of each other or neither does:

1. The initiator repeats Meet until it is answered or the node timeout passes.
2. The other node answers with Welcome, which brings its id. The initiator adds it, even if the handshake has
   expired meanwhile, unless CLUSTER FORGET or RESET has cancelled it.
3. The other node adds the initiator at its next message, which proves that the Welcome was accepted. The
   initiator repeats Meet until it gets a message too, in case the other node restarted in between.

The two then exchange their views, and each spreads what is new to it in the cluster that it knew before, so
two whole clusters merge as well. Everyone else hears of a member by rumor.
"""

from __future__ import annotations

import ipaddress
import random
from collections.abc import Callable
from dataclasses import dataclass

from starling.cluster.core.admin_commands import CommandRefused, Reset
from starling.cluster.core.admin_commands import Meet as MeetOrder
from starling.cluster.core.effects import Address, ClusterEvent, DataDiscarded, ServingChanged
from starling.cluster.core.failover import shards
from starling.cluster.core.failover.roles import Roles
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.membership.addresses import Addresses
from starling.cluster.core.membership.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import State
from starling.protocol.gossip.messages import ClaimFact, Meet, MemberFact, Message, Welcome, is_credible

FORGET_BAN_MS = 60_000
HANDSHAKE_MIN_MS = 1000
MEET_PERIOD_MS = 200
CONFIRM_PERIOD_MS = 1000
LATE_WELCOME_MS = 600_000
"""How long the initiator remembers a handshake that has expired or is unconfirmed."""
APPLICANTS_MAX = 4096


@dataclass(slots=True)
class _Handshake:
    """One that CLUSTER NODES no longer lists."""

    asked: Peer
    until_ms: int
    is_awaiting_welcome: bool = True


def make_node_id(rng: random.Random) -> str:
    return f"{rng.getrandbits(160):040x}"


class Membership:
    def __init__(
        self,
        state: State,
        gossip: Gossip,
        announcer: Announcer,
        addresses: Addresses,
        slots: Slots,
        roles: Roles,
    ) -> None:
        self._state = state
        self._gossip = gossip
        self._announcer = announcer
        self._addresses = addresses
        self._slots = slots
        self._roles = roles
        self._banned: dict[str, int] = {}
        self._next_meet_ms: int | None = None
        self._expired: dict[str, _Handshake] = {}
        """By handshake id."""
        self._unconfirmed: dict[str, _Handshake] = {}
        """By member id: it has sent Welcome, and nothing since."""
        self._applicants: dict[str, tuple[Address, Meet]] = {}
        """By node id: it was sent Welcome, and has not confirmed. No timeout, as this node may be paused."""
        self.forgotten: Callable[[str], None] = lambda _: None
        self.merge_claim: Callable[[ClaimFact], bool] = slots.merge
        self.member_changed: Callable[[Peer], None] = lambda _: None
        self.exchange_views: Callable[[Peer], None] = lambda _: None

    # handshakes

    def meet(self, order: MeetOrder) -> None:
        """CLUSTER MEET. Raises CommandRefused."""
        try:
            host = str(ipaddress.ip_address(order.host))
        except ValueError:
            host = ""
        if not host or not (0 < order.port < 65536 and 0 < order.bus_port < 65536):
            raise CommandRefused(f"ERR Invalid node address specified: {order.host}:{order.port}")
        for peer in self._state.peers.values():
            if peer.handshake and self._is_at(peer, host, order):
                peer.handshake_since_ms = self._state.now_ms
                return
        peer = Peer(
            make_node_id(self._state.rng), host, order.port, order.bus_port, handshake=True,
            handshake_since_ms=self._state.now_ms,
        )  # fmt: skip
        self._state.add(peer)
        self._next_meet_ms = self._state.now_ms

    @staticmethod
    def _is_at(peer: Peer, host: str, order: MeetOrder) -> bool:
        return peer.host == host and peer.port == order.port and peer.bus_port == order.bus_port

    def deadline_ms(self) -> int | None:
        return self._next_meet_ms

    def tick(self) -> None:
        now_ms = self._state.now_ms
        if self._next_meet_ms is None or now_ms < self._next_meet_ms:
            return
        self._next_meet_ms = None
        timeout_ms = max(self._state.settings.node_timeout_ms, HANDSHAKE_MIN_MS)
        for table in (self._expired, self._unconfirmed):
            for key in [key for key, each in table.items() if each.until_ms <= now_ms]:
                del table[key]
        for each in self._unconfirmed.values():
            each.is_awaiting_welcome = True
            self._send_meet(each.asked)
            self._next_meet_ms = now_ms + CONFIRM_PERIOD_MS
        for peer in [peer for peer in self._state.peers.values() if peer.handshake]:
            if now_ms - peer.handshake_since_ms > timeout_ms:
                self._state.remove(peer)
                self._expired[peer.node_id] = _Handshake(peer, now_ms + LATE_WELCOME_MS)
            else:
                self._send_meet(peer)
                self._next_meet_ms = now_ms + MEET_PERIOD_MS

    def _send_meet(self, asked: Peer) -> None:
        state, me = self._state, self._state.me
        meet = Meet(
            me.node_id, state.current_epoch, me.member_fact(), me.claim_fact(), asked.host, asked.node_id
        )
        state.send(asked, meet, reliable=True)

    def receive_meet(self, source: Address, message: Meet) -> None:
        """Another node, or a member that does not know that it is one, asks to join."""
        if message.sender == self._state.me.node_id or not self._is_its_own_word(message):
            return
        if not self._state.me.host:
            self._addresses.learn(message.target_host)
        peer = self._state.member(message.sender)
        if peer is not None:
            self._take_in(source, message)
            announced = peer.host, peer.bus_port
        else:
            self._applicants[message.sender] = source, message
            if len(self._applicants) > APPLICANTS_MAX:
                del self._applicants[next(iter(self._applicants))]
            announced = message.member.host or source.host, message.member.bus_port
        me = self._state.me
        answer = Welcome(
            me.node_id,
            self._state.current_epoch,
            me.member_fact(),
            me.claim_fact(),
            source.host,
            message.handshake,
        )
        # Where it says that it is may be where only its old neighbours reach it, and where it sends from the
        # near side of a translated address.
        for address in dict.fromkeys(((source.host, source.port), announced)):
            self._state.send(Address(*address), answer, reliable=True)

    def receive_welcome(self, source: Address, message: Welcome) -> None:
        """Only the answer to a Meet of ours is accepted."""
        state = self._state
        asked = self._asked(message)
        if asked is None or not self._is_its_own_word(message):
            return
        if asked.node_id in state.peers:
            state.remove(asked)
        self._cancel_expired(asked)
        if message.sender == state.me.node_id:
            return
        if not state.me.host:
            self._addresses.learn(message.seen_host)
        self._take_in(source, message)
        member = state.member(message.sender)
        if member is None:
            return
        handshake = _Handshake(asked, state.now_ms + LATE_WELCOME_MS)
        # A node that was paused answers many Meets at once, and one view exchange is enough.
        self._unconfirmed.setdefault(member.node_id, handshake).is_awaiting_welcome = False
        if self._next_meet_ms is None:
            self._next_meet_ms = state.now_ms + CONFIRM_PERIOD_MS
        self.exchange_views(member)
        if member.host != asked.host:
            self._addresses.heard(member, asked.host)

    def _asked(self, message: Welcome) -> Peer | None:
        """The placeholder peer of the handshake that this answers, if the answer is still wanted."""
        asked = self._state.peers.get(message.handshake)
        if asked is not None:
            return asked if asked.handshake else None
        past = self._expired.get(message.handshake) or self._unconfirmed.get(message.sender)
        if past is None or past.asked.node_id != message.handshake or past.until_ms <= self._state.now_ms:
            return None
        return past.asked if past.is_awaiting_welcome and not self._is_banned(message.sender) else None

    def _cancel_expired(self, peer: Peer) -> None:
        address = peer.host, peer.bus_port
        self._expired = {
            key: each
            for key, each in self._expired.items()
            if (each.asked.host, each.asked.bus_port) != address
        }

    def sender_of(self, message: Message) -> Peer | None:
        """The member that sent this. Any message but Meet and Welcome completes a handshake with it."""
        self._unconfirmed.pop(message.sender, None)
        applicant = self._applicants.pop(message.sender, None)
        if applicant is not None:
            self._take_in(*applicant)
        return self._state.member(message.sender)

    def _is_its_own_word(self, message: Meet | Welcome) -> bool:
        """Whether a stranger speaks of itself, and says nothing that the others would not believe."""
        ids = (message.member.node_id, message.claim.node_id)
        facts = (message.member, message.claim)
        epoch = self._state.current_epoch
        return ids == (message.sender,) * 2 and all(is_credible(fact, epoch) for fact in facts)

    def _take_in(self, source: Address, message: Meet | Welcome) -> None:
        fact = message.member
        self._banned.pop(fact.node_id, None)
        self._state.sees_epoch(message.epoch)
        if self.merge(fact, source.host):
            # Before the other node relies on it: restarted without any member, a node would stay alone.
            self._state.save(now=True)
            member = self._state.peers[fact.node_id]
            self._gossip.spread(member.member_fact(), (fact.node_id,))
        if self.merge_claim(message.claim):
            self._gossip.spread(message.claim, (fact.node_id,))

    # facts

    def merge(self, fact: MemberFact, source_host: str = "") -> bool:
        """Takes a member's presence; whether it was news. `source_host` is where it came from, if from
        itself."""
        state = self._state
        if fact.node_id == state.me.node_id:
            if fact.incarnation > state.me.incarnation:
                self._announcer.member(above=fact.incarnation)
            return False
        if self._is_banned(fact.node_id):
            return False
        peer = state.peers.get(fact.node_id)
        host = fact.host or source_host
        if peer is None:
            peer = Peer(
                fact.node_id, host, fact.port, fact.bus_port, fact.hostname, fact.tls_port, reachable=True
            )
            state.add(peer)
            text = f"Node {peer.node_id} has joined at {peer.client_address}"
            state.emit(ClusterEvent("verbose", text, "joined", peer.node_id, address=peer.client_address))
            state.emit(ServingChanged())
        elif fact.incarnation <= peer.incarnation:
            return False
        self._update(peer, fact, host)
        self.member_changed(peer)
        return True

    def _update(self, peer: Peer, fact: MemberFact, host: str) -> None:
        before = peer.host, peer.port, peer.tls_port
        peer.incarnation = fact.incarnation
        peer.host = host or peer.host
        peer.port = fact.port
        peer.tls_port = fact.tls_port
        peer.bus_port = fact.bus_port
        peer.no_address = not peer.host
        peer.hostname = fact.hostname
        peer.no_failover = fact.no_failover
        self._state.rehash(peer)
        self._state.save()
        if (peer.host, peer.port, peer.tls_port) != before:
            address = peer.client_address
            text = f"Address updated for node {peer.node_id}, now {address}"
            self._state.emit(ClusterEvent("notice", text, "address", peer.node_id, address=address))
            self._roles.tell_node()

    def _is_banned(self, node_id: str) -> bool:
        until_ms = self._banned.get(node_id)
        if until_ms is not None and until_ms <= self._state.now_ms:
            del self._banned[node_id]
            return False
        return until_ms is not None

    # orders

    def forget(self, node_id: str) -> None:
        """CLUSTER FORGET: here only, as in Redis, and for a minute against what others still tell. Raises
        CommandRefused."""
        state = self._state
        peer = state.peers.get(node_id)
        if peer is None:
            raise CommandRefused(f"ERR Unknown node {node_id}")
        if peer is state.me:
            raise CommandRefused("ERR I tried hard but I can't forget myself...")
        if state.me.is_replica and state.me.primary_id == node_id:
            raise CommandRefused("ERR Can't forget my master!")
        self._banned[node_id] = state.now_ms + FORGET_BAN_MS
        self._cancel_expired(peer)
        self._unconfirmed.pop(node_id, None)
        self._applicants.pop(node_id, None)
        self._remove(peer)
        state.save(now=True)

    def _remove(self, peer: Peer) -> None:
        self._pass_on_open_slots(peer)
        self._state.remove(peer)
        self._gossip.forget(peer.node_id)
        self.forgotten(peer.node_id)
        self._slots.drop_peer(peer)
        text = f"Node {peer.node_id} is forgotten"
        self._state.emit(
            ClusterEvent("verbose", text, "forgotten", peer.node_id, address=peer.client_address)
        )
        self._state.emit(ServingChanged())

    def _pass_on_open_slots(self, peer: Peer) -> None:
        """Slots that are open with a forgotten node stay open while its shard has another member, which may
        have the keys. del-node can forget a replica just as that is promoted."""
        state = self._state
        for table in (state.migrating, state.importing):
            if slots := [slot for slot, node_id in table.items() if node_id == peer.node_id]:
                rest = [
                    each
                    for each in state.members
                    if each is not peer and shards.same_shard(state, each, peer)
                ]
                other = min(rest, key=lambda each: (each.failed, each.is_replica), default=None)
                for slot in slots:
                    if other is None:
                        del table[slot]
                    else:
                        table[slot] = other.node_id

    def reset(self, order: Reset) -> None:
        """CLUSTER RESET. Raises CommandRefused."""
        state = self._state
        me = state.me
        if not me.is_replica and order.keys:
            raise CommandRefused("ERR CLUSTER RESET can't be called with master nodes containing keys")
        if me.is_replica:
            state.set_primary(me, None)
            self._roles.tell_node()
            state.emit(DataDiscarded())
        state.save(durable=True)
        self._roles.abandon()
        self._slots.clear()
        self._gossip.clear()
        for table in (self._expired, self._unconfirmed, self._applicants):
            table.clear()
        for peer in [peer for peer in state.peers.values() if peer is not me]:
            state.remove(peer)
            self.forgotten(peer.node_id)
        # The old shard may go on under this node's id.
        me.shard_id = make_node_id(state.rng)
        if order.hard:
            self._become_new()
        # Said to nobody, for nobody is known; but whoever meets us next shall not believe what we claimed
        # before.
        self._announcer.claim()
        state.save(durable=True)
        # Redis says it of a hard one only.
        level, how = ("notice", "hard") if order.hard else ("verbose", "soft")
        text = f"Node {how} reset, now I'm {me.node_id}"
        state.emit(ClusterEvent(level, text, "reset", me.node_id, address=me.client_address))

    def _become_new(self) -> None:
        state = self._state
        state.current_epoch = state.last_vote_epoch = 0
        state.me.config_epoch = 0
        state.remove(state.me)
        state.me.node_id = state.me.shard_id
        state.me.shard_id = ""
        state.add(state.me)
