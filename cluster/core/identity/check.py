"""Keeps this process out of the cluster while another one has its node id.

The id belongs to the process that answers at the member's address. A node cannot tell by itself whether that
is its own address, as on a cloned machine. So after a start from nodes.conf it sends only IdCheck, and each
member (witness.py) replies both to it and to the address that it knows:

- If that second reply arrives here, this is an ordinary restart, and the node joins.
- If another process gets it, that one objects, and this one stays out for as long as it does.
- If nobody objects for one probe period, the member has moved or is gone, and the node joins. It keeps asking
  until an answer reaches it, because a clone announces the address of a member that may only be stalled.

A partition or a hang can still let a second process join. The members then notify the first, which stays out
in turn. Either way, a process that has been out treats its data as old (old_copy.py).
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.effects import Address
from starling.cluster.core.identity.old_copy import OldCopy
from starling.cluster.core.identity.witness import is_elsewhere
from starling.cluster.core.membership.members import Membership
from starling.cluster.core.membership.probe import period_ms
from starling.cluster.core.myself.announce import INCARNATIONS_AHEAD, Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.identity import Finding, IdCheck, IdInUse, IdStatus
from starling.protocol.gossip.messages import COUNTER_MAX, MemberFact, is_credible
from starling.protocol.values import component

ROUND_MS = 250
RECHECK_MS = 2000
"""While another process objects, this one asks a single member at this interval."""
RESTART_MS = 5000
"""After another process has objected, this one joins only once that process has been silent for the node
timeout plus this long, which gives it time to restart.
"""
GATHER_MS = 100
"""After an ordinary restart, how long to wait for the seeds and for further members."""
LOG_ROUND = 20
"""The round in which a node logs that no member has confirmed its id yet."""
WITNESSES = 3
ANSWERS_MAX = ASKED_MAX = 128


@component
class IdentityCheck:
    """Runs the check for this process. The callback `start_over` gives the node a new id. `joined` is called
    when it may join, with True if its files are an old copy.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _epochs: parts.Epochs
    _management: parts.Management
    _identity: parts.Identity
    _announcer: Announcer
    _membership: Membership
    _old_copy: OldCopy
    _start_over: Callable[[], None]
    _joined: Callable[[bool], None]

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._run = self._rival_run = self._rounds = self._known_incarnation = 0
        self._round_ms = self._env.now_ms
        self._wait_ms = self._objection_ms
        """The time that must still pass without an objection before this node joins. Only rounds in which a
        member answers count, because no objection can reach a node that is cut off.
        """
        self._is_answered = False
        self._join_ms: int | None = None
        self._reporter: Peer | None = None
        """The member that has passed on an objection in this round."""
        self._awaited: set[str] = set()
        self._asked: set[Address] | None = None
        """The addresses asked in this round, or None if update() must not ask further ones in this round."""
        self._answers: dict[str, IdStatus] = {}
        self._unlisted: Address | None = None
        """The address of a node that lists us as a member, although we do not list it."""

    @property
    def _objection_ms(self) -> int:
        """How long the process at the member's address gets to object."""
        return period_ms(self._env.settings.node_timeout_ms)

    @property
    def pauses_timers(self) -> bool:
        """Whether the core's other timers should wait, because the check is about to end and they would only
        start to suspect the members. If no member answers, they must run, since they find members that have
        moved.
        """
        if self._identity.is_held or self._identity.holder_address or not self._members.others:
            return False
        return self._rounds <= 1 or (bool(self._answers) and self._rounds * ROUND_MS <= self._objection_ms)

    def deadline_ms(self) -> int | None:
        if self._identity.is_confirmed or not (
            self._members.others or self._outbox.contacts or self._is_answered
        ):
            return None
        return min(self._round_ms, self._join_ms or self._round_ms)

    def update(self) -> None:
        """Sends IdCheck to each address for which the outbox has dropped a message, such as the seeds. That
        finds members which have moved and, if a whole cluster was copied, the original cluster.
        """
        if self._asked is not None and len(self._asked) < ASKED_MAX:
            for address in self._outbox.contacts:
                if address not in self._asked:
                    self._ask(address)

    def tick(self) -> None:
        due_ms = self.deadline_ms()
        if due_ms is None or self._env.now_ms < due_ms:
            return
        self._wait_ms -= ROUND_MS * self._is_answered
        if not self._identity.is_held and (self._join_ms is not None or self._wait_ms <= 0):
            self._join()
        else:
            self._ask_round()

    def _ask_round(self) -> None:
        members, rng = self._members, self._env.rng
        self._run = self._run or rng.randrange(1, 1 << 63)
        self._rounds, self._round_ms = self._rounds + 1, self._env.now_ms + ROUND_MS
        if self._identity.is_held:
            self._round_ms = self._env.now_ms + self._objection_ms
            self._meet_unlisted()
        if self._rounds == LOG_ROUND and not self._identity.holder_address:
            text = "Waiting for a member to reach this node at its announced cluster bus address."
            self._outbox.trace("notice", text)
        reporter, self._reporter, self._asked = self._reporter, None, None
        if reporter is not None:
            self._ask(Address(reporter.host, reporter.bus_port))
            return
        primary_id = self._me.primary_id or self._me.node_id
        ids = {primary_id, *members.replica_index.of(primary_id)}
        for group in (self._voters.ids, members.ids):
            ids.update(rng.sample(group, min(WITNESSES, len(group))))
        peers = list(filter(None, map(members.get, sorted(ids))))
        self._awaited = {peer.node_id for peer in peers}
        self._is_answered = not (self._identity.is_held or members.others)  # A lone node has nobody to ask.
        self._asked = set()
        for peer in peers:
            self._ask(Address(peer.host, peer.bus_port))

    def _ask(self, address: Address) -> None:
        if self._asked is not None:
            self._asked.add(address)
        check = IdCheck(*self._outbox.header(), self._run, self._me.host, self._me.bus_port)
        self._outbox.send(address, check, reliable=True)
        # Use only TCP while another process has our id. Datagrams are encrypted with keys per node id, so the
        # two processes would keep replacing each other's keys.
        if not self._identity.holder_address:
            self._outbox.send(address, check)

    def receive_status(self, source: Address, status: IdStatus) -> None:
        facts = [each for each in (status.member, status.claim) if each is not None]
        if status.node_id != self._me.node_id or not all(
            is_credible(it, self._epochs.current) for it in facts
        ):
            return
        if status.finding is Finding.MOVED:
            if status.member is not None and self._members.get(status.sender) is not None:
                self.yield_to(status.member)
        elif status.run != self._run:
            if status.finding is Finding.AT_ADDRESS and not self._identity.holder_address:
                self._object(source, status)
        elif not (
            self._identity.is_confirmed if status.finding is Finding.IN_USE else self._identity.is_held
        ):
            self._receive_answer(source, status)

    def receive_own_check(self, source: Address, check: IdCheck) -> None:
        """Objects to an IdCheck for our own id. No other member may get that check, because this node may be
        the only seed that a copied cluster asks.
        """
        if check.run != self._run and self._identity.is_confirmed and self._members.others:
            me = self._me.member_fact()
            status = IdStatus(*self._outbox.header(), check.run, me.node_id, Finding.IN_USE, me)
            self._outbox.send(source, status, reliable=source.by_link)

    def _object(self, source: Address, status: IdStatus) -> None:
        if status.run != self._rival_run:
            self._rival_run = status.run
            self._outbox.trace(
                "notice", "Another process has started with this node's id, and must stay out."
            )
        peer = self._members.get(status.sender)
        known = Address(peer.host, peer.bus_port, source.by_link) if peer else source
        for to in dict.fromkeys((source, known)):
            self._outbox.send(to, IdInUse(*self._outbox.header(), status.run), reliable=source.by_link)

    def _receive_answer(self, source: Address, status: IdStatus) -> None:
        self._is_answered = True
        if status.member is not None and not self._is_from_our_cluster(status):
            return
        self._answers.pop(status.sender, None)
        self._answers[status.sender] = status
        if len(self._answers) > ANSWERS_MAX:
            del self._answers[next(iter(self._answers))]
        if status.member is None:
            self._note_answer(status.sender, is_ours=not self._members.others)
            return
        # The source of a TCP message may be a proxy.
        if self._members.get(status.sender) is None and not (source.by_link and self._unlisted):
            self._unlisted = source
        self._known_incarnation = max(self._known_incarnation, status.member.incarnation)
        if self._management.is_blank and (
            status.finding is Finding.IN_USE or self._old_copy.is_shown_by(status)
        ):
            # It was copied before it joined, as in a machine image, and has nothing to keep.
            self._start_over()
        elif status.finding is Finding.IN_USE:
            self._stay_out(status.member, self._env.settings.node_timeout_ms + RESTART_MS)
            self._reporter, self._round_ms = self._members.get(status.sender), self._env.now_ms + RECHECK_MS
        else:
            self._note_answer(status.sender, is_ours=status.finding is Finding.AT_ADDRESS)

    def _is_from_our_cluster(self, status: IdStatus) -> bool:
        """Returns whether an answer that lists us as a member is relevant. It may come from a cluster that we
        have left by CLUSTER FORGET or RESET SOFT. That cannot happen in a self-managing cluster, which a node
        leaves only by taking a new id.
        """
        is_known = self._members.get(status.sender) is not None or bool(self._management.cluster_id)
        is_known |= self._management.is_blank and self._old_copy.is_shown_by(status)
        return is_known or status.finding is Finding.IN_USE or self._old_copy.knows_later_run(status)

    def _note_answer(self, node_id: str, *, is_ours: bool) -> None:
        self._awaited.discard(node_id)
        if is_ours and not self._identity.holder_address:
            self._join_ms = self._join_ms or self._env.now_ms + GATHER_MS
        if self._join_ms is not None and not (self._awaited or self._env.settings.seeds):
            self._join()

    def yield_to(self, fact: MemberFact) -> bool:
        """Leaves the cluster if another process has announced `fact` about our id, and returns whether so."""
        is_rival = fact.incarnation >= self._me.incarnation and is_elsewhere(fact, self._me)
        if is_rival and self._identity.is_held:
            self._known_incarnation, self._round_ms = fact.incarnation, self._env.now_ms
            self._stay_out(fact, self._objection_ms)
        return is_rival

    def _stay_out(self, holder: MemberFact, wait_ms: int) -> None:
        self._wait_ms, self._join_ms, self._is_answered = wait_ms, None, False
        address = f"{holder.host}:{holder.port or holder.tls_port}"
        if address != self._identity.holder_address:
            self._outbox.trace(
                "warning",
                f"Another process has this node's id {self._me.node_id} at {address}, so one of the two runs "
                "on a copy of the other's directory. Staying out of the cluster until that process is gone. "
                "To add a node, start it in an empty directory.",
            )
            self._identity.yield_to(address)
            self._old_copy.doubt_data()

    def _join(self) -> None:
        answers = list(self._answers.values())
        is_old = bool(self._identity.holder_address) or any(map(self._old_copy.is_shown_by, answers))
        # If all members that we know have been replaced, no gossip would bring us the new ones.
        unlisted = None if any(map(self._members.get, self._answers)) else self._unlisted
        if is_old:
            # Skip the incarnation numbers that the other process has reserved. The random part avoids a tie
            # with a third copy.
            above = self._known_incarnation + INCARNATIONS_AHEAD + self._env.rng.randrange(INCARNATIONS_AHEAD)
            self._announcer.raise_incarnation(min(above, COUNTER_MAX - INCARNATIONS_AHEAD))
            self._old_copy.adopt(answers)
        self.end(is_confirmed=self._join_ms is not None and unlisted is None)
        self._unlisted = unlisted
        self._meet_unlisted()
        self._joined(is_old)

    def _meet_unlisted(self) -> None:
        """Sends MEET to a node that lists us although we do not list it. This is repeated until a member
        answers, because this node admits nobody while its passwords may be outdated.
        """
        if self._unlisted is not None:
            self._membership.join(self._unlisted, self._management.cluster_id)

    def end(self, *, is_confirmed: bool) -> None:
        """Ends the check, and lets this process use its id. Also called for a new id, which needs no
        check.
        """
        self._answers.clear()
        self._join_ms, self._unlisted, self._known_incarnation = None, None, 0
        self._round_ms = self._env.now_ms + ROUND_MS
        self._identity.hold()
        if is_confirmed:
            self._identity.confirm()
