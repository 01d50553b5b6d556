"""Maintains the member list: CLUSTER MEET, FORGET and RESET, and gossip about members and their addresses.

A handshake has three steps, so that either both nodes become members of each other or neither does:
1. The initiator repeats Meet until it is answered or the node timeout passes.
2. The other node answers with Welcome, which carries its id. The initiator adds it, even if the handshake has
   expired meanwhile, unless CLUSTER FORGET or RESET has cancelled it.
3. The other node adds the initiator at its next message, which proves that the Welcome was accepted. The
   initiator repeats Meet until it gets a message too, in case the other node restarted in between.

The two nodes then exchange their views, and each gossips the new facts to the members it already knew, so two
whole clusters can merge. All other nodes learn of a new member by rumor.

A node with a cluster id completes a handshake only with a node that has the same id, or with a blank one,
which takes the id (docs/internals/discovery.md). A node that has no id yet also takes the cluster's spread
databases.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable

from starling.cluster.core.admin_commands import CommandRefused, Reset
from starling.cluster.core.admin_commands import Meet as MeetCommand
from starling.cluster.core.effects import Address, ClusterEvent, DataDiscarded, ServingChanged
from starling.cluster.core.gossip.anti_entropy import AntiEntropy
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.membership.addresses import Addresses
from starling.cluster.core.membership.bus_refusals import BusRefusals
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.peers import Peer, make_node_id
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.gossip.discovery import MeetRefused
from starling.protocol.gossip.messages import ClaimFact, Meet, MemberFact, Message, Welcome, is_credible
from starling.protocol.spread import ALL_SPREAD, NONE_SPREAD, Spread
from starling.protocol.values import component, mutable, value

HANDSHAKE_MIN_MS = 1000
MEET_PERIOD_MS = 200
CONFIRM_PERIOD_MS = 1000
LATE_WELCOME_MS = 600_000
"""How long the node that ran CLUSTER MEET remembers an unfinished handshake, so that a late reply can still
complete it.
"""
APPLICANTS_MAX = 4096
WARNING_PERIOD_MS = 10_000
_TOO_OLD = "it runs release 2.0, which cannot work with this node's whole and spread databases."


@mutable
class _Handshake:
    """A CLUSTER MEET handshake that has timed out, or that the other node has answered but not yet confirmed.

    CLUSTER NODES no longer lists it as a handshake.
    """

    placeholder: Peer
    until_ms: int
    is_awaiting_welcome: bool = True


@value
class MembershipListener:
    """The callbacks that tell other components that members have joined, changed or been removed."""

    member_changed: Callable[[Peer, MemberFact], None]
    """Called when a member has joined or has announced a higher incarnation, with its previous address."""
    merge_claim: Callable[[ClaimFact], bool]
    """Called with the role, config epoch and slots that a node sent in its CLUSTER MEET handshake. Applies
    them, and returns whether they were new.
    """
    forgotten: Callable[[str], None]
    """Called with the id of a member that CLUSTER FORGET or RESET has removed."""


def _spread_of(message: Meet | Welcome) -> Spread:
    if message.spread is not None:
        return message.spread
    return NONE_SPREAD if message.is_unsharded else ALL_SPREAD


@component
class Membership:
    """Runs handshakes, and adds, updates and removes members."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _management: parts.Management
    _tombstones: parts.Tombstones
    _gossip: Gossip
    _announcer: Announcer
    _addresses: Addresses
    _slots: Slots
    _roles: Roles
    _anti_entropy: AntiEntropy
    _listener: MembershipListener

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self.refusals = BusRefusals(self._env)
        self._next_meet_ms: int | None = None
        self._next_warning_ms = 0
        self._offered_id = ""
        """The id of the cluster that this blank node is trying to join."""
        self._expired: dict[str, _Handshake] = {}
        """CLUSTER MEET handshakes that timed out but may still be answered, by the placeholder id of the
        other node.
        """
        self._unconfirmed: dict[str, _Handshake] = {}
        """CLUSTER MEET handshakes that the other node has answered, by its id. They are repeated until a
        further message from that node shows that it has added us too.
        """
        self._applicants: dict[str, tuple[Address, Meet]] = {}
        """The nodes whose CLUSTER MEET we have answered, by id. Each becomes a member with its next message.

        Entries never expire, because this node may be paused before that message is read.
        """

    # Handshakes

    def meet(self, command: MeetCommand) -> None:
        """Runs CLUSTER MEET. Raises CommandRefused."""
        try:
            host = str(ipaddress.ip_address(command.host))
        except ValueError:
            host = ""
        if not host or not (0 < command.port < 65536 and 0 < command.bus_port < 65536):
            raise CommandRefused(f"ERR Invalid node address specified: {command.host}:{command.port}")
        if self._management.refuses_members:
            raise CommandRefused("ERR This node is founding a cluster or has just been removed from one")
        self._offered_id = ""
        self._start_handshake(host, command.port, command.bus_port)

    def join(self, address: Address, cluster_id: str) -> None:
        """Starts a handshake with a member that discovery has found, unless one is under way."""
        if len(self._members.peers) == len(self._members.ids):
            text = f"Joining cluster {cluster_id or 'without an id'} through {address.host}:{address.port}"
            self._outbox.trace("notice" if self._management.is_blank else "verbose", f"{text} (cluster bus)")
            self._offered_id = cluster_id
            self._start_handshake(address.host, 0, address.port)

    def _start_handshake(self, host: str, port: int, bus_port: int) -> None:
        for peer in self._members.peers.values():
            if peer.handshake and (peer.host, peer.port, peer.bus_port) == (host, port, bus_port):
                peer.handshake_since_ms = self._env.now_ms
                return
        node_id = make_node_id(self._env.rng)
        peer = Peer(node_id, host, port, bus_port, handshake=True, handshake_since_ms=self._env.now_ms)
        self._members.add(peer)
        self._next_meet_ms = self._env.now_ms

    def restart_handshakes(self) -> None:
        for peer in self._members.peers.values():
            if peer.handshake:
                peer.handshake_since_ms = self._next_meet_ms = self._env.now_ms

    def deadline_ms(self) -> int | None:
        return self._next_meet_ms

    def tick(self) -> None:
        now_ms = self._env.now_ms
        if self._next_meet_ms is None or now_ms < self._next_meet_ms:
            return
        self._next_meet_ms = None
        timeout_ms = max(self._settings.node_timeout_ms, HANDSHAKE_MIN_MS)
        for table in (self._expired, self._unconfirmed):
            for key in [key for key, each in table.items() if each.until_ms <= now_ms]:
                del table[key]
        for each in self._unconfirmed.values():
            each.is_awaiting_welcome = True
            self._send_meet(each.placeholder)
            self._next_meet_ms = now_ms + CONFIRM_PERIOD_MS
        for peer in [peer for peer in self._members.peers.values() if peer.handshake]:
            if now_ms - peer.handshake_since_ms > timeout_ms:
                self._members.remove(peer)
                self._expired[peer.node_id] = _Handshake(peer, now_ms + LATE_WELCOME_MS)
            else:
                self._send_meet(peer)
                self._next_meet_ms = now_ms + MEET_PERIOD_MS

    def _send_meet(self, placeholder: Peer) -> None:
        me = self._me
        cluster_id = self._offered_id if self._management.is_blank else self._management.cluster_id
        meet = Meet(
            *self._outbox.header(),
            me.member_fact(),
            me.claim_fact(),
            placeholder.host,
            placeholder.node_id,
            cluster_id,
            is_joining=bool(cluster_id) and not self._members.primary_ids,
            is_unsharded=not self._management.spread,
            spread=self._management.spread,
        )
        self._outbox.send(placeholder, meet, reliable=True)
        if not me.host and self._env.now_ms - placeholder.handshake_since_ms >= MEET_PERIOD_MS:
            # The reply can only go to our source address, which a TCP proxy in front of the other node hides.
            self._outbox.send(placeholder, meet)

    def receive_meet(self, source: Address, message: Meet) -> None:
        """Answers another node's CLUSTER MEET with a Welcome message that carries this node's id, address and
        slots. A sender that is not a member yet becomes one with its next message.
        """
        if message.sender == self._me.node_id or not self._is_valid_introduction(message):
            return
        if not self._may_join(message):
            self._refuse(source, message)
            return
        if not self._me.host:
            self._addresses.learn(message.target_host)
        peer = self._members.get(message.sender)
        if peer is not None:
            self._add_member(source, message)
            announced = peer.host, peer.bus_port
        else:
            self._applicants[message.sender] = source, message
            if len(self._applicants) > APPLICANTS_MAX:
                del self._applicants[next(iter(self._applicants))]
            announced = message.member.host or source.host, message.member.bus_port
        me = self._me
        answer = Welcome(
            *self._outbox.header(),
            me.member_fact(),
            me.claim_fact(),
            source.host,
            message.handshake,
            message.cluster_id,
            message.is_unsharded,
            self._management.spread,
        )
        self._reply(source, announced, answer)

    def _reply(self, source: Address, announced: tuple[str, int], answer: Message) -> None:
        # Reply to both addresses. The announced one may be reachable only from the sender's old network, and
        # the source address may belong to a NAT gateway.
        for address in dict.fromkeys(((source.host, source.port), announced)):
            self._outbox.send(Address(*address), answer, reliable=True)

    def _may_join(self, message: Meet | Welcome) -> bool:
        """Returns whether a handshake with the sender keeps clusters with different ids apart."""
        theirs = message.cluster_id
        if self._management.refuses_members or self._is_too_old(message):
            return False
        if theirs == self._management.cluster_id:
            return True
        if self._management.is_blank:
            # A joiner may reach us in place of a wiped member. We would take the id of a cluster that neither
            # of us knows, and that may no longer exist.
            return not (isinstance(message, Meet) and message.is_joining)
        # While a cluster that was formed by hand is getting its id, only some of its members have it.
        return not (theirs and self._management.cluster_id) and self._members.get(message.sender) is not None

    def _is_too_old(self, message: Meet | Welcome) -> bool:
        """Returns whether the sender runs release 2.0, and would count other majorities or delete whole
        databases by their keys' slots.
        """
        if message.spread is not None or self._management.is_blank:
            return False
        spread = self._management.spread
        return _spread_of(message) != spread or (spread.has_whole and self._voters.hand_over_state)

    def _refuse(self, source: Address, message: Meet) -> None:
        host, port = message.member.host or source.host, message.member.bus_port
        if self._is_too_old(message) and self._env.now_ms >= self._next_warning_ms:
            self._next_warning_ms = self._env.now_ms + WARNING_PERIOD_MS
            self._warn(host, port, _TOO_OLD)
        if not self._management.refuses_members:  # Those states pass, and the Meet is repeated.
            refusal = MeetRefused(
                *self._outbox.header(), message.handshake,
                self._management.cluster_id,
                not self._management.spread,
            )  # fmt: skip
            self._reply(source, (host, port), refusal)

    def receive_refusal(self, message: MeetRefused) -> None:
        """Repeats the Meet with the other node's cluster id if this node is blank, and otherwise gives up."""
        members, management = self._members, self._management
        placeholder = members.peers.get(message.handshake)
        if placeholder is None or not placeholder.handshake:
            return
        is_other_kind = message.is_unsharded == bool(management.spread)
        if is_other_kind and management.is_blank:
            # A member of release 2.0 admits only a node that states the same.
            management.assume_spread(NONE_SPREAD if message.is_unsharded else ALL_SPREAD)
            self._offered_id, self._next_meet_ms = self._offered_id or message.cluster_id, self._env.now_ms
        elif not message.cluster_id and not members.primary_ids:
            members.remove(placeholder)  # The member that we meant to join has been wiped.
        elif management.is_blank and not self._offered_id:
            self._offered_id, self._next_meet_ms = message.cluster_id, self._env.now_ms
        elif message.cluster_id != (self._offered_id if management.is_blank else management.cluster_id):
            self._give_up(placeholder, message)

    def _give_up(self, placeholder: Peer, answer: MeetRefused | Welcome) -> None:
        if placeholder.node_id not in self._members.peers:
            return
        self._members.remove(placeholder)
        if isinstance(answer, Welcome) and self._is_too_old(answer):
            reason = _TOO_OLD
        else:
            reason = (
                f"its cluster id is {answer.cluster_id or 'not set'}, and ours is "
                f"{self._management.cluster_id or 'not set'}. Only a blank node can join a cluster "
                "that has an id."
            )
        self._warn(placeholder.host, placeholder.bus_port, reason)

    def _warn(self, host: str, bus_port: int, reason: str) -> None:
        text = f"Can't meet the node at {host}:{bus_port} (cluster bus): {reason}"
        self._outbox.emit(ClusterEvent("warning", text, "other-cluster"))

    def receive_welcome(self, source: Address, message: Welcome) -> None:
        """Adds the sender as a member if its Welcome message is the reply to a CLUSTER MEET of this node."""
        placeholder = self._placeholder_for(message)
        if placeholder is None or not self._is_valid_introduction(message):
            return
        if not self._may_join(message):
            self._give_up(placeholder, message)
            return
        if placeholder.node_id in self._members.peers:
            self._members.remove(placeholder)
        self._cancel_expired(placeholder)
        if message.sender == self._me.node_id:
            return
        if not self._me.host:
            self._addresses.learn(message.seen_host)
        self._add_member(source, message)
        member = self._members.get(message.sender)
        if member is None:
            return
        handshake = _Handshake(placeholder, self._env.now_ms + LATE_WELCOME_MS)
        # A node that was paused answers many Meets at once, and one view exchange is enough.
        self._unconfirmed.setdefault(member.node_id, handshake).is_awaiting_welcome = False
        if self._next_meet_ms is None:
            self._next_meet_ms = self._env.now_ms + CONFIRM_PERIOD_MS
        self._anti_entropy.exchange(member)
        if member.host != placeholder.host:
            self._addresses.observed_at(member, placeholder.host)

    def _placeholder_for(self, message: Welcome) -> Peer | None:
        """Returns the Peer that CLUSTER MEET created for the sender of a Welcome, or None if unexpected."""
        placeholder = self._members.peers.get(message.handshake)
        if placeholder is not None:
            return placeholder if placeholder.handshake else None
        past = self._expired.get(message.handshake) or self._unconfirmed.get(message.sender)
        if past is None or past.placeholder.node_id != message.handshake or past.until_ms <= self._env.now_ms:
            return None
        return past.placeholder if past.is_awaiting_welcome and not self._is_banned(message.sender) else None

    def _cancel_expired(self, peer: Peer) -> None:
        address = peer.host, peer.bus_port
        self._expired = {
            key: each
            for key, each in self._expired.items()
            if (each.placeholder.host, each.placeholder.bus_port) != address
        }

    def sender_of(self, message: Message) -> Peer | None:
        """Returns the member that sent a message, or None if the sender is not a member.

        If a CLUSTER MEET handshake with the sender is waiting for confirmation, this message completes it.
        """
        self._unconfirmed.pop(message.sender, None)
        applicant = self._applicants.pop(message.sender, None)
        if applicant is not None and self._may_join(applicant[1]):
            self._add_member(*applicant)
        return self._members.get(message.sender)

    def _is_valid_introduction(self, message: Meet | Welcome) -> bool:
        """Returns whether a CLUSTER MEET handshake message describes its own sender, and its epoch and
        version numbers are not so large that other members would reject them.
        """
        ids = (message.member.node_id, message.claim.node_id)
        facts = (message.member, message.claim)
        epoch = self._epochs.current
        return ids == (message.sender,) * 2 and all(is_credible(fact, epoch) for fact in facts)

    def _add_member(self, source: Address, message: Meet | Welcome) -> None:
        fact = message.member
        if not self._members.others:
            self._tombstones.clear()  # If this node has forgotten all others, it must not remove them now.
        self._tombstones.record(fact.node_id, is_removed=False)
        if not self._management.cluster_id:
            self._management.assume_spread(_spread_of(message) if message.cluster_id else ALL_SPREAD)
        if message.cluster_id and self._management.is_blank:
            self._management.join(message.cluster_id)
        self._epochs.see(message.epoch)
        if self.merge(fact, source.host):
            # Save before the other node relies on it. A node that restarted without any member would stay
            # alone.
            self._outbox.save(now=True, durable=len(self._members.others) == 1)
            member = self._members.peers[fact.node_id]
            self._gossip.spread(member.member_fact(), (fact.node_id,))
        if self._listener.merge_claim(message.claim):
            self._gossip.spread(message.claim, (fact.node_id,))

    # Member facts

    def merge(self, fact: MemberFact, source_host: str = "") -> bool:
        """Adds a member or updates its address from a gossiped record, and returns whether the record was
        new.

        `source_host` is the source address of the message, if the member sent the record itself.
        """
        me, members, outbox = self._me, self._members, self._outbox
        if fact.node_id == me.node_id:
            if fact.incarnation > me.incarnation:
                self._announcer.member(above=fact.incarnation)
            return False
        if self._is_banned(fact.node_id):
            return False
        peer = members.peers.get(fact.node_id)
        host = fact.host or source_host
        if peer is None:
            peer = Peer(
                fact.node_id, host, fact.port, fact.bus_port, fact.hostname, fact.tls_port, reachable=True
            )
            members.add(peer)
            text = f"Node {peer.node_id} has joined at {peer.client_address}"
            outbox.emit(ClusterEvent("verbose", text, "joined", peer.node_id, address=peer.client_address))
            outbox.emit(ServingChanged())
        elif fact.incarnation <= peer.incarnation:
            return False
        before = peer.member_fact()
        self._update(peer, fact, host)
        self._listener.member_changed(peer, before)
        return True

    def merge_and_spread(self, fact: MemberFact) -> None:
        """Applies the address that a member has sent about itself outside gossip, and gossips it if new."""
        if is_credible(fact, self._epochs.current) and self.merge(fact):
            self._gossip.spread(fact, (fact.node_id,))

    def _update(self, peer: Peer, fact: MemberFact, host: str) -> None:
        before = peer.host, peer.port, peer.tls_port
        is_first, peer.incarnation = peer.incarnation <= 0, fact.incarnation
        # A reshard raises the incarnation with each claim, but nodes.conf does not store it.
        if is_first or peer.no_address or peer.host != host or peer.member_fact() != fact:
            self._outbox.save()
        peer.host = host or peer.host
        peer.port = fact.port
        peer.tls_port = fact.tls_port
        peer.bus_port = fact.bus_port
        peer.no_address = not peer.host
        peer.hostname = fact.hostname
        peer.no_failover = fact.no_failover
        self._members.rehash(peer)
        if (peer.host, peer.port, peer.tls_port) != before:
            address = peer.client_address
            text = f"Address updated for node {peer.node_id}, now {address}"
            self._outbox.emit(ClusterEvent("notice", text, "address", peer.node_id, address=address))
            self._roles.emit_role()

    def _is_banned(self, node_id: str) -> bool:
        is_forgotten = node_id in self._tombstones.removed_ids and node_id not in self._members.peers
        return is_forgotten or node_id in self._management.removed

    # Admin commands

    def forget(self, node_id: str) -> None:
        """Runs CLUSTER FORGET. Raises CommandRefused.

        The other members follow (forgetting.py), and only a handshake adds the node again.
        """
        peer = self._members.peers.get(node_id)
        if peer is None and node_id in self._tombstones.removed_ids:
            self._outbox.save(durable=True)
            return  # As in Redis 7.2, because a loop over all nodes races with the gossip.
        if peer is None:
            raise CommandRefused(f"ERR Unknown node {node_id}")
        if peer is self._me:
            raise CommandRefused("ERR I tried hard but I can't forget myself...")
        if self._me.is_replica and self._me.primary_id == node_id:
            raise CommandRefused("ERR Can't forget my master!")
        if not peer.handshake:
            self._tombstones.record(node_id, is_removed=True)
        self.remove(peer)
        self._outbox.save(durable=True)

    def drop_removed(self) -> None:
        """Forgets the members that the cluster has removed for good.

        A replica keeps its own primary, because nodes.conf must name it. It is dropped by a later call.
        """
        for node_id in sorted(self._management.removed):
            self._unconfirmed.pop(node_id, None)
            self._applicants.pop(node_id, None)
            peer = self._members.get(node_id)
            if peer is not None and node_id != self._me.primary_id:
                self.remove(peer)

    def remove(self, peer: Peer) -> None:
        outbox = self._outbox
        outbox.save(now=True)
        self._cancel_expired(peer)
        self._unconfirmed.pop(peer.node_id, None)
        self._applicants.pop(peer.node_id, None)
        self._redirect_open_slots(peer)
        self._members.remove(peer)
        self._gossip.forget(peer.node_id)
        self._listener.forgotten(peer.node_id)
        self._slots.drop_peer(peer)
        text = f"Node {peer.node_id} was forgotten"
        outbox.emit(ClusterEvent("verbose", text, "forgotten", peer.node_id, address=peer.client_address))
        outbox.emit(ServingChanged())

    def _redirect_open_slots(self, peer: Peer) -> None:
        """Points the slots that are migrating to or from a forgotten node at another member of its shard.

        That member may have the keys, since `--cluster del-node` can forget a replica just as it is promoted.
        The migration is cancelled if the shard has no other member.
        """
        slot_map, members = self._slot_map, self._members
        if peer.node_id in slot_map.marks.node_ids():
            rest = [each for each in members.others if each is not peer and members.same_shard(each, peer)]
            other = min(rest, key=lambda each: (each.failed, each.is_replica), default=None)
            slot_map.marks.redirect(peer.node_id, None if other is None else other.node_id)

    def reset(self, command: Reset) -> None:
        """Runs CLUSTER RESET. Raises CommandRefused."""
        me = self._me
        if not me.is_replica and command.keys:
            raise CommandRefused("ERR CLUSTER RESET can't be called with master nodes containing keys")
        if me.is_replica:
            self._members.set_primary(me, None)
            self._roles.emit_role()
            if not self._management.retired_id:  # A removed node sets its data aside instead.
                self._outbox.emit(DataDiscarded())
        self._outbox.save(durable=True)
        self._roles.abandon_failover()
        self._slots.clear()
        self._gossip.clear()
        self._tombstones.clear()
        # Former members accept any message with our id, so with that id we could mix two clusters.
        is_hard = command.hard or bool(self._management.cluster_id)
        self._management.leave()
        self._offered_id = ""
        for table in (self._expired, self._unconfirmed, self._applicants):
            table.clear()
        for peer in [peer for peer in self._members.peers.values() if peer is not me]:
            self._members.remove(peer)
            self._listener.forgotten(peer.node_id)
        if is_hard:
            self._epochs.reset()
        self._roles.leave_shard(takes_new_id=is_hard)
        # No member is left to receive this announcement, but its version overrides our old claim at the next
        # handshake.
        self._announcer.claim()
        self._outbox.save(durable=True)
        # Redis logs only a hard reset.
        level, how = ("notice", "hard") if is_hard else ("verbose", "soft")
        text = f"Node {how} reset, now I'm {me.node_id}"
        self._outbox.emit(ClusterEvent(level, text, "reset", me.node_id, address=me.client_address))
