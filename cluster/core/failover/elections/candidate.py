"""The candidate's side of a failover election: a replica asks the voters (voter.py) to replace its primary.

The basic rules are those of Redis. The replica waits for the FAIL to reach the voters, and longer if other
replicas rank before it (ranking.py). It then takes a new epoch and requests votes. It derives the epoch
from its primary's rank among the failed primaries, so that shards that fail together can elect in parallel.

Two candidates that pick the same epoch split the votes. A voter that has voted for the other one refuses
explicitly. Once a majority is out of reach, the candidate retries at once in a newer epoch, and its earlier
voters vote for it again. If two replicas of one primary split the votes, the one with the greater id backs
off. An election that is lost for another reason is retried after twice the election timeout. Requests are
repeated during the election, because a datagram may be lost or a voter may not know of the FAIL yet.

A candidate that gives up sends ElectionEnded, and the voters withdraw their votes. This matters most with
cluster-write-acks, where a primary that was voted against no longer counts as a voter, so simultaneous
elections against live primaries block each other. A candidate therefore backs off if it needs the vote of a
primary with a smaller id that is being voted against. It also does not run against a live primary while too
few voters are reachable.
"""

from __future__ import annotations

from dataclasses import field
from enum import StrEnum, auto

from starling.cluster.core.data.machine import Machine
from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover.elections import ranking
from starling.cluster.core.failover.elections.crashes import Crashes
from starling.cluster.core.failover.elections.election_timer import ElectionTimer
from starling.cluster.core.failover.elections.eligibility import Eligibility
from starling.cluster.core.failover.elections.manual_status import ManualFailoverStatus
from starling.cluster.core.failover.elections.obstacles import Obstacle
from starling.cluster.core.failover.voter_lists.voter_agreement import VoterAgreement
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords, newest_about, recency
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.peers import Peer
from starling.cluster.core.quorum import REPEAT_MS, QuorumRequest
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import (
    ClaimFact,
    ElectionEnded,
    InSync,
    SyncRecord,
    Vote,
    VoteRefused,
    VoteRequest,
)
from starling.protocol.values import component, mutable

ANNOUNCE_MS = 1000
"""How long a winner assumes that its claim has not reached the voters."""
ANSWER_MS = 200
"""This long after a first refusal, a candidate stops counting on the voters that have not answered."""
LISTING_WAIT_MS = 300
"""How long a winner waits to replace its primary on the list of voters before it takes over. Without the
wait, the failover would look complete while the loss of one more voter could still cost the majority.
"""


class ElectionPhase(StrEnum):
    IDLE = auto()
    WAITING = auto()
    """For this replica's turn, or for its next attempt (election_timer.py)."""
    REQUESTING = auto()
    AWAITING_LISTING = auto()
    """The election is decided, and this replica only waits to be listed as a voter."""
    WON = auto()


class ElectionEvent(StrEnum):
    SCHEDULE = auto()
    TAKE_EPOCH = auto()
    AWAIT_LISTING = auto()
    WIN = auto()
    LOSE = auto()
    END = auto()


IDLE, WAITING, REQUESTING, AWAITING_LISTING, WON = ElectionPhase
SCHEDULE, TAKE_EPOCH, AWAIT_LISTING, WIN, LOSE, END = ElectionEvent

TRANSITIONS = {
    IDLE: {SCHEDULE: WAITING, END: IDLE},
    WAITING: {TAKE_EPOCH: REQUESTING, END: IDLE},
    REQUESTING: {WIN: WON, AWAIT_LISTING: AWAITING_LISTING, LOSE: WAITING},
    AWAITING_LISTING: {WIN: WON, LOSE: WAITING},
    WON: {END: IDLE},
}


@mutable
class _Election:
    """The request for votes in one epoch, and its refusals."""

    epoch: int = 0
    primary_id: str = ""
    has_asked: bool = False
    refusals: set[str] = field(default_factory=set)
    rivals: dict[str, str] = field(default_factory=dict)
    """By voter, the other replica of our primary that has its vote."""
    first_refusal_ms: int = 0
    records: dict[str, SyncRecord] = field(default_factory=dict)
    """By voter, the in-sync record that it has sent instead of its vote."""


@component
class Candidate:
    """Runs this replica's election."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _epochs: parts.Epochs
    _promises: parts.Promises
    _management: parts.Management
    _slots: Slots
    _roles: Roles
    _records: SyncRecords
    _prober: Prober
    _crashes: Crashes
    _manual: ManualFailoverStatus
    _agreement: VoterAgreement
    _eligibility: Eligibility
    timer: ElectionTimer

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self._machine = Machine(TRANSITIONS)
        self._election = _Election()
        """The current election, or else the last one."""
        self._request: QuorumRequest[Vote] = QuorumRequest(self._env, self._outbox, self._voters)
        self._is_left_out = False
        """Whether the voters' in-sync record for our primary is known to leave this replica out."""
        self._disputed_since_ms: int | None = None
        """Since when a majority has voted for us, but some of those voters may have been replaced."""
        self.passed_over: tuple[frozenset[str], int] = frozenset(), 0
        """The preferred replicas that this node has beaten in its last election, and when."""

    @property
    def _is_running(self) -> bool:
        """Whether the votes of `_election` may still be used."""
        return self._machine.phase in (REQUESTING, AWAITING_LISTING)

    def _counts(self, voter: Peer, epoch: int) -> bool:
        is_open = self._machine.phase is REQUESTING and epoch == self._election.epoch
        return is_open and voter.node_id in self._voters

    def abandon(self) -> None:
        self._give_up()
        self._machine.apply(END)
        self._request.forget_answers()

    def _give_up(self) -> None:
        if self._is_running:
            for voter in self._voters.peers:
                self._release(voter, self._election.primary_id, self._election.epoch)
        self._lose()

    def _release(self, voter: Peer, primary_id: str, epoch: int) -> None:
        self._outbox.send(voter, ElectionEnded(*self._outbox.header(), primary_id, epoch))

    def may_be_overtaken(self, stall_ms: int) -> bool:
        """Returns whether the voters may have elected another replica while this process was stalled. That is
        possible if the stall began during our election, or so soon after our win that they had not heard of
        it.
        """
        primary = self._members.failing.get(self._election.primary_id)
        # With write acks, an overtaken winner gets no in-sync record agreed, and so acknowledges no write.
        if primary is None or self._settings.write_acks:
            return False
        has_just_won = (
            bool(self._me.owned) and self._env.now_ms - stall_ms < self._request.due_ms + ANNOUNCE_MS
        )
        return (self._is_running or has_just_won) and stall_ms > self._settings.candidate_silence_ms

    def note_voted_out(self, voter: Peer, voted_out: tuple[str, ...]) -> None:
        """Asks a primary to withdraw its vote for this replica, if the primary still holds the vote after our
        election has ended.

        That happens if our first request (ElectionEnded) was lost, or if this node restarted during the
        election. `voted_out` comes from the voter's probe ack, and lists the primaries that the voter has
        voted to replace.
        """
        if self._me.is_replica and self._me.primary_id in voted_out and not self._is_running:
            self._release(voter, self._me.primary_id, self._epochs.current)

    def _lose(self) -> None:
        if self._is_running:
            text = f"Failover election for epoch {self._election.epoch} ended without a win."
            self._outbox.emit(
                ClusterEvent("verbose", text, "election-lost", self._me.node_id, epoch=self._election.epoch)
            )
            self._machine.apply(LOSE)
        self._agreement.ask_for_vote_of("")

    def voters_changed(self) -> None:
        """Called with a new list of voters. A winner that was waiting to be listed takes over, and an
        undecided election starts again.
        """
        primary = self._eligibility.primary_to_replace()
        if self._machine.phase is not AWAITING_LISTING or primary is None:
            if self._is_running and primary is not None:
                self._lose()
                self._take_epoch(primary, skip=self._env.rng.randint(0, 2))
            else:
                self._give_up()
        elif self._voters.include_me:
            self._request.postpone(0)
            self.tick()

    def deadline_ms(self) -> int | None:
        is_eligible = self._eligibility.primary_to_replace() is not None
        if is_eligible and self._eligibility.is_data_unfit():
            # Our data can become too old during an election. tick() must then run at once to give up.
            return self._env.now_ms if self._is_running else None
        if self._machine.phase is IDLE:
            return self._env.now_ms if is_eligible else None
        if self._is_running:
            return self._request.due_ms
        if self.timer.has_expired():
            return self.timer.retry_ms()
        due_ms = self.timer.due_ms()
        return max(min(due_ms, self._request.due_ms) if self.timer.backoffs else due_ms, self._env.now_ms)

    def tick(self) -> None:
        primary = self._eligibility.primary_to_replace()
        if primary is None:
            self._is_left_out, self._disputed_since_ms = False, None
            self.timer.forget_late_votes()
            if self._machine.phase is not IDLE:
                self.abandon()
            return
        if self._eligibility.is_data_unfit():
            self._give_up()
            return
        now_ms = self._env.now_ms
        if self._machine.phase is IDLE or now_ms >= self.timer.retry_ms():
            self._schedule(primary)
        if self.timer.has_expired():
            self._give_up()
        elif self._is_hopeless(primary):
            self._give_up()
            self.timer.postpone(REPEAT_MS)
        elif self._machine.phase is WAITING:
            self.timer.update_rank()
            if now_ms >= self.timer.due_ms():
                self._take_epoch(primary)
        elif self._election.epoch <= primary.config_epoch:
            self._lose()
            self._take_epoch(primary)
        if not self._request.is_due:
            return
        if self._machine.phase is AWAITING_LISTING:
            self._win(primary)
        elif self._machine.phase is REQUESTING:
            self._request_votes(primary)
        elif self.timer.backoffs:
            # Another election waits for our votes to be withdrawn, and the first request may have been lost.
            for voter in self._request.next_round():
                self._release(voter, primary.node_id, self._epochs.current)

    def _is_hopeless(self, primary: Peer) -> bool:
        """Returns whether too few voters are reachable to win an election against a primary that is not FAIL.

        This is checked only with cluster-write-acks, where even a lost election does harm: once some nodes
        have voted to replace a primary, that primary no longer counts toward any majority.
        """
        if not self._settings.write_acks or primary.failed:
            return False
        return len(self._voters.ids) - len(self._absent_voters(primary)) < self._voters.quorum

    def _unreachable(self) -> set[str]:
        voters = {each: self._members.peers.get(each) for each in self._voters.failing_ids}
        return {each for each, peer in voters.items() if peer is None or peer.seems_down()}

    def _schedule(self, primary: Peer) -> None:
        self.abandon()
        self._machine.apply(SCHEDULE)
        # The ranks need fresh offsets. A crash check has asked for them already.
        if not (self._manual.can_start or self._crashes.is_down(primary)):
            self._prober.probe_all(ranking.siblings(self._members))
        self.timer.schedule()

    def _take_epoch(self, primary: Peer, *, skip: int = 0) -> None:
        failed_ids = (peer.node_id for peer in self._members.failing.values() if peer.failed and peer.owned)
        if not self._manual.can_start:
            skip += sum(node_id < primary.node_id for node_id in failed_ids)
        self._machine.apply(TAKE_EPOCH)
        self._election = _Election(self._epochs.start(above=self._epochs.current + skip), primary.node_id)
        self.timer.election_began(self._election.epoch)
        self._request.restart()
        text = f"Starting a failover election for epoch {self._election.epoch}."
        self._outbox.emit(
            ClusterEvent("warning", text, "election", self._me.node_id, primary.node_id, self._election.epoch)
        )

    def _request_votes(self, primary: Peer) -> None:
        first, self._election.has_asked = not self._election.has_asked, True
        request = VoteRequest(
            *self._outbox.header(),
            self._election.epoch,
            primary.config_epoch,
            primary.owned,
            self._manual.can_start,
            self._voters.old_list,
        )
        for voter in self._request.next_round(skip=self._voters.settled(self._voted_out())):
            # Voters marked FAIL are usually dead, so they are asked only from the second round on.
            if not (first and voter.failed) and (voter is not primary or self._asks_primary()):
                if not first and voter is not self._me:
                    # The primary may have died before its latest claim reached this voter.
                    self._outbox.send_claim(voter, primary)
                    self._forward_record(voter, primary)
                self._outbox.send(voter, request)

    def _forward_record(self, voter: Peer, primary: Peer) -> None:
        """Forwards our primary's newest list of in-sync replicas to a voter that has not voted for us yet.

        That voter may have an older list that leaves this replica out, and would then refuse its vote
        forever. We know the newest list because the other voters attach it to their votes.
        """
        newest = self._newest_record(primary)
        if (
            newest is not None
            and newest.primary_id == primary.node_id
            and voter.node_id not in self._request.answers
        ):
            self._outbox.send(voter, InSync(*self._outbox.header(), newest))

    def _newest_record(self, primary: Peer) -> SyncRecord | None:
        return newest_about(primary, self._request.answers.values())

    def receive_record(self, source: Peer, message: InSync) -> None:
        """Handles an in-sync record. A voter stores it, and a candidate learns why a voter has refused."""
        self._records.receive(source, message)
        if (
            self._is_running
            and source.node_id in self._voters
            and source.node_id != self._election.primary_id
        ):
            self._election.records[source.node_id] = message.record
            self._is_left_out |= (
                not self._request.answers.keys() - {self._me.node_id}
                and self._me.node_id not in message.record.members
            )

    def obstacle(self) -> Obstacle | None:
        """Returns why this replica will not replace its failed primary by itself, or None."""
        primary = self._eligibility.replaceable_primary()
        if primary is None or not primary.failed:
            return None
        if self._settings.replica_no_failover:
            return Obstacle.NO_FAILOVER
        if self._is_left_out:
            return self._eligibility.obstacle() or Obstacle.NOT_IN_SYNC
        since_ms = self._disputed_since_ms
        if since_ms is not None and self._env.now_ms - since_ms > 2 * self._settings.election_ms:
            return Obstacle.VOTER_IN_DOUBT
        has_majority = len(self._request.answers) >= self._voters.quorum
        if has_majority and not self._eligibility.may_win(self._newest_record(primary)):
            return Obstacle.DATA_TOO_OLD
        return self._eligibility.obstacle()

    def _asks_primary(self) -> bool:
        """Returns whether the primary that is being replaced is asked for its vote too.

        In a manual failover the primary is asked, because a cluster of two primaries has no majority without
        it.

        With cluster-write-acks the primary is not asked. Its vote would stop it from updating its list of
        in-sync replicas, so it would need a re-election if this one failed. It is asked all the same if no
        majority is possible without it. So is a primary whose replicas vote, because they could otherwise
        spare no other voter.
        """
        return self._manual.can_start and self._voters.primary_may_vote()

    def _is_unanimous(self) -> bool:
        return (
            self._eligibility.replaces_restarted()
            and self._voters.needs_every_vote()
            and (self._me.primary_id or "") in self._voters
        )

    def _voted_out(self) -> dict[str, tuple[str, ...]]:
        """Returns, for each voter that has voted for us, the primaries that it has voted to replace.

        When every vote is needed, our primary votes too, and reports that it has voted to replace itself.
        Such reports are ignored: they guard against a second majority, which cannot exist here. Nor
        does a vote for us keep our primary's own vote from counting, since we have not replaced it yet.
        """
        answers, primary_id = self._request.answers, self._election.primary_id
        if self._is_unanimous():
            return dict.fromkeys(answers, ())
        found = {}
        for voter, vote in answers.items():
            successors = {each.candidate_id for each in vote.open_votes if each.primary_id == primary_id}
            is_only_for_us = successors - {primary_id} == {self._me.node_id}
            found[voter] = tuple(
                each for each in vote.voted_out if not (is_only_for_us and each == primary_id)
            )
        return found

    def receive_vote(self, source: Peer, message: Vote) -> None:
        epoch = message.election_epoch
        self.timer.vote_arrived(epoch, has_ended=not self._is_running or epoch != self._election.epoch)
        if not self._counts(source, epoch):
            return
        self._request.record(source.node_id, message)
        self._election.rivals.pop(source.node_id, None)
        self._is_left_out = False
        self._me.missed_ms = max(self._me.missed_ms, message.missed_ms)
        self._management.inherit(message.coordinator_term, message.coordinator_record)
        primary = self._eligibility.primary_to_replace()
        # Count only current voters. A voter that was replaced after voting shares one vote with its
        # successor.
        votes = {voter: ids for voter, ids in self._voted_out().items() if voter in self._voters}
        if primary is None or self.timer.has_expired():
            return
        record = self._newest_record(primary)
        self._eligibility.note_record(record)
        if self._eligibility.is_data_unfit() or not self._eligibility.may_win(record):
            return
        if self._voters.is_majority(votes):
            takes_vote = self._voters.hand_over_state and not self._voters.include_replicas
            if takes_vote and primary.owned and not self._voters.include_me:
                self._machine.apply(AWAIT_LISTING)
                self._request.postpone(LISTING_WAIT_MS)
                self._agreement.ask_for_vote_of(primary.node_id)
            else:
                self._win(primary)
        elif len(votes) >= self._voters.quorum:
            self._disputed_since_ms = self._disputed_since_ms or self._env.now_ms
            if self._must_back_off(primary, votes):
                self._back_off()

    def _win(self, primary: Peer) -> None:
        me = self._me
        epoch = self._election.epoch
        # Store the voters' in-sync records only after winning. Their vote fences may come from abandoned
        # elections.
        for vote in self._request.answers.values():
            self._records.learn(vote)
        text = "Failover election won: I'm the new master."
        self._outbox.emit(ClusterEvent("warning", text, "election-won", me.node_id, primary.node_id, epoch))
        self._machine.apply(WIN)
        self._disputed_since_ms = None
        newest = self._newest_record(primary), self._newest_record(me)
        self._eligibility.note_win(newest[0])
        by_replicas = all(record is not None and record.has_replica_lease for record in newest)
        self.take_over(primary, max(me.config_epoch, epoch), succeeds_replica_lease=by_replicas)

    def _back_off(self) -> None:
        self._give_up()
        self.timer.back_off()

    def _must_back_off(self, primary: Peer, votes: dict[str, tuple[str, ...]]) -> bool:
        """Returns whether this candidate should back off, so that another shard's election can finish.

        With cluster-write-acks, a primary's vote does not count while others have voted to replace that
        primary. If two live primaries are being replaced at once, each election may need the other primary's
        vote, and neither can finish. The election to replace the primary with the smaller node id goes first.
        """
        blocked = {node_id for voted_out in votes.values() for node_id in voted_out} & votes.keys()
        is_live = primary.node_id not in self._unreachable()
        return is_live and any(node_id < primary.node_id for node_id in blocked)

    def receive_refusal(self, source: Peer, message: VoteRefused) -> None:
        now_ms = self._env.now_ms
        if message.rival_id == self._me.node_id:
            self.note_voted_out(source, (self._me.primary_id or "",))
            if self._machine.phase is REQUESTING and self._lacks_the_data():
                self._back_off()  # Another replica may be waiting for the votes that we hold.
        if not self._counts(source, message.election_epoch):
            return
        if not (self._election.refusals or self._election.rivals):
            self._election.first_refusal_ms = now_ms
        if message.rival_id:
            self._election.rivals[source.node_id] = message.rival_id
        else:
            self._election.rivals.pop(source.node_id, None)
            self._election.refusals.add(source.node_id)
        primary = self._eligibility.primary_to_replace()
        lost = self._election.refusals.union(
            self._election.rivals, self._absent_voters(primary) - self._request.answers.keys()
        )
        is_in_reach = len(lost) <= len(self._voters.ids) - self._voters.quorum
        is_in_reach &= now_ms - self._election.first_refusal_ms < ANSWER_MS + self._outbox.disk_allowance_ms
        if primary is None or is_in_reach or self.timer.has_expired():
            return
        if any(rival_id < self._me.node_id for rival_id in self._election.rivals.values()):
            self._back_off()
        elif not message.rival_id:
            self._lose()
            # Forced elections are not staggered, so without a random skip they would collide again.
            self._take_epoch(primary, skip=self._env.rng.randint(0, 2) if self._manual.can_start else 0)

    def _lacks_the_data(self) -> bool:
        """Returns whether the newest in-sync record that the voters have shown us rules out our win."""
        primary = self._eligibility.primary_to_replace()
        if primary is None or not self._request.answers:
            return False
        record = self._newest_record(primary)
        return not self._eligibility.may_win(record) or any(
            self._me.node_id not in each.members and (record is None or recency(each) > recency(record))
            for voter_id, each in self._election.records.items()
            if voter_id not in self._request.answers
        )

    def _absent_voters(self, primary: Peer | None) -> set[str]:
        """Returns the ids of the slot-owning primaries from which this candidate can expect no vote.

        They are the unreachable ones, and the primary being replaced unless it is asked to vote.
        """
        if primary is None or primary.node_id not in self._voters or self._asks_primary():
            return self._unreachable()
        return self._unreachable() | {primary.node_id}

    def take_over(self, primary: Peer, config_epoch: int, *, succeeds_replica_lease: bool = False) -> None:
        """Promotes this replica and claims all of the primary's slots at `config_epoch`."""
        slots = primary.owned
        is_automatic = self._manual.is_chosen or (
            self._machine.phase is not IDLE and not self._manual.can_start
        )
        beaten = ranking.preferred_siblings(self._members) if is_automatic else frozenset()
        self.passed_over = beaten, self._env.now_ms
        self._promises.promoted(succeeds_replica_lease=succeeds_replica_lease)
        self._epochs.set_config_epoch(config_epoch)
        self._outbox.trace("warning", f"configEpoch set to {config_epoch} after successful failover")
        self._roles.abandon_failover()
        self._roles.promote(slots, self._members.shard_id(self._me))
        self._slots.take_over(slots)

    def has_lost_promotion(self, claim: ClaimFact) -> bool:
        """Returns whether our successor says that it is our replica again, at its old epoch. Without
        cluster-write-acks, a promotion is announced before its fsync, so a power cut can cause that.
        """
        primary = self._members.my_primary()
        if primary is None or (claim.node_id, claim.primary_id) != (primary.node_id, self._me.node_id):
            return False
        is_rolled_back = claim.version > primary.claim_version and claim.config_epoch < primary.config_epoch
        return is_rolled_back and bool(primary.owned) and not self._settings.write_acks

    def take_back(self, primary: Peer, claim: ClaimFact) -> None:
        """Becomes the primary again after our successor has lost its promotion. Reuses the epoch of that
        promotion, so that the winner of any later election still prevails.
        """
        if not self._me.is_loading or all(each.is_loading for each in ranking.siblings(self._members)):
            self._outbox.trace("warning", f"Taking over again: {primary.node_id} has lost its promotion.")
            epoch = primary.config_epoch
            self._slots.roll_back_epoch(primary, claim.config_epoch)
            self.take_over(primary, epoch)
