"""The primary's side of cluster-write-acks: agreeing on who is in sync, and its lease.

The node says which replicas it holds for in sync (an order); this room has a majority of the primaries that
own slots take that down (sync_records.py). Between asking and agreement either set may count for the voters,
so the node waits for both. A new term (a failover, a new config epoch) begins with nothing agreed.

A voter that has once voted against this primary takes its word no more in this term. If that election came
to nothing, the primary has itself elected: it asks for votes as a replica would, and the epoch that it wins
is its new term. So it does where two have the same epoch. A replica that had won after all, and was not
heard of, then loses to it, and has acknowledged nothing: it would have needed a record, and so a majority,
which shares a voter with ours, and that one takes no record of an epoch below ours. A primary hears of the
vote when it asks for agreement, and in the answers to its probes: it may have nothing to ask, and where most
are doubted nobody could agree on anything any more.

The lease is for reads. While a majority has answered our probes, none of them knew of a successor; they take
no successor's record for node-timeout, so that it acknowledges nothing, and what we hold is the newest. We
are one of that majority, and our successor has our place: so it does not count itself for as long either,
unless it has seen us step down.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.effects import ClusterEvent, InSyncChanged
from starling.cluster.core.failover.sync_records import SyncRecords
from starling.cluster.core.membership.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import State
from starling.protocol.gossip.messages import (
    InSync,
    InSyncAck,
    SyncRecord,
    Vote,
    VoteRefused,
    VoteRequest,
)

REPEAT_MS = 100
REMIND_MS = 1000


class InSyncSets:
    """`agreed` are the replicas whom a majority knows to be in sync, None before there is agreement in this
    term; `asked` those of the record that is under way, or the same."""

    def __init__(self, state: State, records: SyncRecords, announcer: Announcer) -> None:
        self._state = state
        self._records = records
        self._announcer = announcer
        self.agreed: tuple[str, ...] | None = None
        self.asked: tuple[str, ...] | None = None
        self._record: SyncRecord | None = None
        self._takers: dict[str, tuple[int, tuple[str, ...]]] = {}
        self._next_ms = 0
        self._fenced_at = 0
        self._renews = False
        self._renewal_epoch = 0
        self._renewal_votes: set[str] = set()
        self._renewal_ends_ms = 0
        self._next_renewal_ms = 0
        self._answered: dict[str, tuple[int, tuple[str, ...]]] = {}
        self._leased_ms = 0
        self._next_lease_ms = 0
        self.probe: Callable[[Peer], None] = lambda _: None

    # agreement

    def propose(self, members: tuple[str, ...]) -> None:
        """Asks the voters to hold these replicas for in sync. Nothing while a question is under way."""
        if self._leads() and not self.is_asking() and not self._state.is_comparing_data:
            self._ask(members)

    def is_asking(self) -> bool:
        """Whether agreement is awaited."""
        return self._record is not None and self.asked != self.agreed

    def _leads(self) -> bool:
        return self._state.can_be_failed_over()

    def _ask(self, members: tuple[str, ...]) -> None:
        state = self._state
        me = state.me
        if self.agreed is None:
            state.last_in_sync = tuple(sorted(self.holders()))
        known = state.sync_records.get(me.node_id)
        version, fence = (known.version, known.fence) if known is not None else (0, 0)
        self._record = SyncRecord(me.node_id, me.config_epoch, version + 1, fence, members)
        self.asked = members
        self._takers = {}
        self._records.keep(self._record)
        self._send()
        self._count()

    def _send(self) -> None:
        state = self._state
        assert self._record is not None
        self._next_ms = state.now_ms + (REPEAT_MS if self.is_asking() else REMIND_MS)
        message = InSync(state.me.node_id, state.current_epoch, self._record)
        # While there is no agreement all are asked again: whom they doubted, they may trust by now.
        for voter in state.primaries:
            if voter is not state.me and (self.is_asking() or voter.node_id not in self._takers):
                state.send(voter, message)

    def receive_receipt(self, source: Peer, message: InSyncAck) -> None:
        """A voter has taken our record, or has not."""
        record = self._record
        if record is None or (message.term, message.version) != (record.term, record.version):
            return
        if message.stored:
            self._takers[source.node_id] = self._state.now_ms, message.doubted
            self._count()
        else:
            self._fenced_at = max(self._fenced_at, message.fence)

    def _count(self) -> None:
        state = self._state
        since_ms = state.now_ms - state.settings.election_ms
        takers = {node_id: doubts for node_id, (at_ms, doubts) in self._takers.items() if at_ms > since_ms}
        doubted = {*self._records.doubted()}.union(*takers.values())
        if not self._records.shares_seat():
            takers[state.me.node_id] = ()
        count = sum(voter_id in takers and voter_id not in doubted for voter_id in state.primary_ids)
        if count >= state.quorum() and self.agreed != self.asked:
            self.agreed = self.asked
            if self.agreed != (state.me.node_id,):
                state.last_in_sync = self.agreed or ()
            state.trace("notice", f"In sync by agreement: {', '.join(self.agreed or ()) or 'no promise'}")
            state.emit(InSyncChanged())

    # time

    def deadline_ms(self) -> int | None:
        state = self._state
        if not self._leads():
            return state.now_ms if self._record is not None else None
        due = [self._next_lease_ms] if state.settings.write_acks else []
        if self._renews:
            due.append(self._next_renewal_ms)
        if self._record is not None:
            due.append(state.now_ms if self._record.term != state.me.config_epoch else self._next_ms)
        return max(state.now_ms, min(due)) if due else None

    def tick(self) -> None:
        if not self._leads():
            self._end_term()
        else:
            self._tick_primary()

    def _end_term(self) -> None:
        if self._record is not None:
            self._record = self.agreed = self.asked = None
            self._answered.clear()
            self._leased_ms = 0
            self._renewal_epoch = 0
            self._renews = False
            self._state.emit(InSyncChanged())

    def _tick_primary(self) -> None:
        state = self._state
        if state.settings.write_acks and state.now_ms >= self._next_lease_ms:
            self._next_lease_ms = state.now_ms + max(1, state.settings.node_timeout_ms // 4)
            for voter in state.primaries:
                if voter is not state.me and not voter.failed:
                    self.probe(voter)
        if self._record is not None:
            self._tick_record(self._record)
        if self._renews and state.now_ms >= self._next_renewal_ms:
            self._renew()

    def _tick_record(self, record: SyncRecord) -> None:
        state = self._state
        if record.term != state.me.config_epoch:
            self._ask(record.members)
        elif state.now_ms >= self._next_ms:
            self._send()
            self._count()
            if self.is_asking() and self._fenced_at > record.term:
                self.renew_soon()

    # a new term by election

    def renew_soon(self) -> None:
        """Has this primary elected anew."""
        self._renews = True

    def _renew(self) -> None:
        state = self._state
        self._next_renewal_ms = state.now_ms + REPEAT_MS
        if state.now_ms >= self._renewal_ends_ms:
            self._renewal_ends_ms = state.now_ms + state.settings.election_ms
            state.current_epoch = max(state.current_epoch, self._fenced_at) + 1
            self._renewal_epoch = state.current_epoch
            self._renewal_votes.clear()
            state.save(durable=True)
            text = f"To be elected anew: election for epoch {self._renewal_epoch}."
            me = state.me.node_id
            state.emit(ClusterEvent("warning", text, "election", me, me, self._renewal_epoch))
            if state.needs_every_vote():
                state.last_vote_epoch = self._renewal_epoch
                self._count_renewal(me)
        request = VoteRequest(
            state.me.node_id, state.current_epoch, self._renewal_epoch, state.me.config_epoch,
            state.me.owned, True,
        )  # fmt: skip
        for voter in state.primaries:
            if voter is not state.me and voter.node_id not in self._renewal_votes:
                state.send(voter, request)

    def receive_vote(self, source: Peer, message: Vote) -> None:
        """A voter's consent to our new term."""
        if not self._renewal_epoch or message.election_epoch != self._renewal_epoch or not self._leads():
            return
        self._count_renewal(source.node_id)

    def receive_refusal(self, message: VoteRefused) -> None:
        """Another candidate has this epoch. A new one is tried soon, after a random delay."""
        state = self._state
        if message.election_epoch == self._renewal_epoch:
            retry_ms = state.now_ms + state.rng.randint(REPEAT_MS, 4 * REPEAT_MS)
            self._renewal_ends_ms = min(self._renewal_ends_ms, retry_ms)

    def _count_renewal(self, voter_id: str) -> None:
        state = self._state
        self._renewal_votes.add(voter_id)
        if len(self._renewal_votes.intersection(state.primary_ids)) >= state.quorum():
            state.me.config_epoch, self._renewal_epoch = self._renewal_epoch, 0
            self._renews = False
            text = f"configEpoch set to {state.me.config_epoch}: elected anew"
            me = state.me.node_id
            state.emit(ClusterEvent("warning", text, "election-won", me, me, state.me.config_epoch))
            self._announcer.claim()
            state.save(durable=True)

    # the lease

    def answered(self, voter: Peer, sent_ms: int, doubted: tuple[str, ...]) -> None:
        """A member has answered a probe that we sent then, and has not called our claim stale."""
        state = self._state
        if state.me.node_id in doubted and self._leads() and state.now_ms >= self._renewal_ends_ms:
            # Said before our last election, perhaps; then it is said again, or it is not.
            self.renew_soon()
        if state.settings.write_acks:
            self._answered[voter.node_id] = sent_ms, doubted
            before_ms, self._leased_ms = self._leased_ms, self._lease_ms()
            if before_ms != self._leased_ms:
                state.emit(InSyncChanged())

    def leased_until_ms(self) -> int:
        """Up to when what we hold is known to be the newest; the core's clock."""
        state = self._state
        return (
            self._leased_ms
            if state.quorum() > bool(state.me.owned)
            else state.now_ms + state.settings.node_timeout_ms
        )

    def _lease_ms(self) -> int:
        state = self._state
        timeout_ms = state.settings.node_timeout_ms
        others = state.quorum() - bool(state.me.owned)
        answers = {node_id: self._answered.get(node_id, (0, ())) for node_id in state.primary_ids}
        doubted = {*self._records.doubted()}
        for sent_ms, doubts in answers.values():
            # Whoever is silent counts for nothing, and so do its doubts.
            if sent_ms > state.now_ms - timeout_ms:
                doubted.update(doubts)
        sent = sorted(
            (sent_ms for each, (sent_ms, _) in answers.items() if each not in doubted), reverse=True
        )
        # Shorter than what the voters wait, as clocks do not run alike.
        return sent[others - 1] + timeout_ms - timeout_ms // 8 if 0 < others <= len(sent) else 0

    # after a restart (restart.py)

    def holders(self) -> set[str]:
        """The other nodes that had every acknowledged write, according to our last record."""
        record = self._records.about(self._state.me)
        if record is None or not record.members:
            return set()
        me = self._state.me.node_id
        # While we were alone nothing was acknowledged: those before have all that was.
        return {record.primary_id, *record.members} - {me} or {*self._state.last_in_sync} - {me}

    def allow_election_of(self, successor_id: str) -> None:
        """Sends the voters a record that names the successor. Our last one may not have reached them."""
        record = self._records.about(self._state.me)
        if record is not None and record.members and successor_id not in (self.asked or ()):
            self._ask(tuple(sorted({successor_id, *self.holders()})))
