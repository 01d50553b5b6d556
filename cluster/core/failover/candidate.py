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

Redis waits 500 ms plus a random 0-500 ms before requesting votes. With a node timeout below 2 s that would be
much of the outage, so both delays are capped at a quarter of the node timeout. With
cluster-fast-failover, the best replica does not wait at all.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass

from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover import ranking
from starling.cluster.core.failover.crashes import Crashes
from starling.cluster.core.failover.obstacles import LOG_TEXTS, Obstacle, data_obstacle, is_too_old
from starling.cluster.core.failover.restored import awaits_better_data
from starling.cluster.core.failover.sync_records import (
    SyncRecords,
    newest_about,
)
from starling.cluster.core.failover.voter_agreement import VoterAgreement
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.peers import Peer
from starling.cluster.core.quorum import REPEAT_MS, QuorumRequest
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state.state import SAVE_MAX_MS, State
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.gossip.messages import (
    ClaimFact,
    ElectionEnded,
    InSync,
    SyncRecord,
    Update,
    Vote,
    VoteRefused,
    VoteRequest,
)

DELAY_MAX_MS = 500
RANK_DELAY_MS = 1000
FAST_RANK_DELAY_MS = 200
BACKOFF_MS = 200
ANNOUNCE_MS = 1000
"""How long a winner assumes that its claim has not reached the voters."""
ANSWER_MS = 200
"""This long after a first refusal, a candidate stops counting on the voters that have not answered."""
LISTING_WAIT_MS = 300
"""How long a winner waits for its primary's vote before it takes over. Without the wait, the failover would
look complete while the loss of one more voter could still cost the majority.
"""


@dataclass(slots=True)
class ManualFailoverStatus:
    """The progress of a manual failover. ManualFailover updates it, and Candidate reads it."""

    ends_ms: int | None = None
    """The time at which the manual failover times out, or None if no manual failover is in progress."""
    can_start: bool = False
    """Whether this replica may start its election now, although its primary is not FAIL."""
    is_chosen: bool = False
    """Whether the primary itself asked for this failover, after restarting with older data than this replica
    has.
    """

    @property
    def is_pending(self) -> bool:
        return self.ends_ms is not None


class Candidate:
    """Runs this replica's election."""

    def __init__(
        self,
        state: State,
        slots: Slots,
        roles: Roles,
        records: SyncRecords,
        prober: Prober,
        crashes: Crashes,
        manual: ManualFailoverStatus,
        agreement: VoterAgreement,
    ) -> None:
        self._state = state
        self._records = records
        self._slots = slots
        self._roles = roles
        self._prober = prober
        self._crashes = crashes
        self._manual = manual
        self._agreement = agreement
        self._has_majority = False
        """Whether the election is decided, and this replica only waits to be listed as a voter."""
        self._start_ms: int | None = None
        self._epoch: int | None = None
        self._recent: deque[tuple[int, int]] = deque(maxlen=8)
        """The epochs of the last elections, and when each began."""
        self._late_vote_ms = 0
        """What the election timeout gains because voters with slow disks have missed it."""
        self.missed_vote_ms = 0
        """How long the last vote took that arrived after its election had ended."""
        self._rank = 0
        self._is_fast = False
        self._request: QuorumRequest[Vote] = QuorumRequest(state)
        self._votes = self._request.answers
        self._primary_id = ""
        self._backoffs = 0
        self._refusals: set[str] = set()
        self._rivals: dict[str, str] = {}
        """By voter, the other replica of our primary that has its vote."""
        self._has_asked = False
        self._first_refusal_ms = 0
        self._refusal = ""
        self._is_left_out = False
        """Whether the voters' in-sync record for our primary is known to leave this replica out."""
        self._disputed_since_ms: int | None = None
        """Since when a majority has voted for us, but some of those voters may have been replaced."""
        self.passed_over: tuple[frozenset[str], int] = frozenset(), 0
        """The preferred replicas that this node has beaten in its last election, and when."""

    def abandon(self) -> None:
        self._give_up()
        self._start_ms = None
        self._backoffs = 0
        self._is_fast = False
        self._votes.clear()

    def _give_up(self) -> None:
        if self._epoch is not None:
            for voter in self._state.voters.peers:
                self._release(voter, self._primary_id, self._epoch)
        self._lose()

    def _release(self, voter: Peer, primary_id: str, epoch: int) -> None:
        state = self._state
        if voter.supports(Capability.EXTENSIBLE):
            state.send(voter, ElectionEnded(state.me.node_id, state.current_epoch, primary_id, epoch))

    def may_be_overtaken(self, stall_ms: int) -> bool:
        """Returns whether the voters may have elected another replica during a stall that has just ended. It
        must have begun in our election, or so soon after our win that they may not have heard of that.
        """
        state, primary = self._state, self._state.failing.get(self._primary_id)
        if primary is None or state.settings.write_acks:  # An overtaken winner gets no record agreed.
            return False
        has_just_won = bool(state.me.owned) and state.now_ms - stall_ms < self._request.due_ms + ANNOUNCE_MS
        return (self._epoch is not None or has_just_won) and stall_ms > state.settings.candidate_silence_ms

    def note_voted_out(self, voter: Peer, voted_out: tuple[str, ...]) -> None:
        """Asks a primary to withdraw its vote for this replica, if the primary still holds the vote after our
        election has ended.

        That happens if our first request (ElectionEnded) was lost, or if this node restarted during the
        election. `voted_out` comes from the voter's probe ack, and lists the primaries that the voter has
        voted to replace.
        """
        state = self._state
        if state.me.is_replica and state.me.primary_id in voted_out and self._epoch is None:
            self._release(voter, state.me.primary_id, state.current_epoch)

    def _lose(self) -> None:
        if self._epoch is not None:
            text = f"Failover election for epoch {self._epoch} ended without a win."
            self._state.emit(
                ClusterEvent("verbose", text, "election-lost", self._state.me.node_id, epoch=self._epoch)
            )
        self._epoch, self._has_majority = None, False
        self._agreement.ask_for_vote_of("")

    def voters_changed(self) -> None:
        """Takes over if we have waited for this list. An undecided election starts again."""
        primary = self._eligible_to_replace()
        if not self._has_majority or primary is None:
            if self._epoch is not None and primary is not None:
                self._lose()
                self._take_epoch(primary, skip=self._state.rng.randint(0, 2))
            else:
                self._give_up()
        elif self._state.voters.include_me:
            self._request.due_ms = self._state.now_ms
            self.tick()

    def deadline_ms(self) -> int | None:
        is_eligible = self._eligible_to_replace() is not None
        if is_eligible and self._is_data_unfit():
            # Our data can become too old during an election. tick() must then run at once to give up.
            return None if self._epoch is None else self._state.now_ms
        if self._start_ms is None:
            return self._state.now_ms if is_eligible else None
        if self._epoch is not None:
            return self._request.due_ms
        if self._is_in_progress():
            due_ms = min(self._start_ms, self._request.due_ms) if self._backoffs else self._due_ms()
            return max(due_ms, self._state.now_ms)
        return self._start_ms + self._retry_ms()

    def _timeout_ms(self) -> int:
        return self._state.settings.election_ms + max(self._state.disk_allowance_ms, self._late_vote_ms)

    def _retry_ms(self) -> int:
        return self._timeout_ms() + self._state.settings.election_ms

    def _eligible_to_replace(self) -> Peer | None:
        """Returns our primary if this replica should run an election to replace it now, otherwise None."""
        state = self._state
        primary = state.primary()
        if not state.me.is_replica or primary is None or primary.is_replica:
            return None
        if not primary.owned and not state.primary_imports():
            return None
        if self._manual.can_start:
            return primary
        if self._manual.is_pending or not primary.failed or state.settings.replica_no_failover:
            return None
        return None if awaits_better_data(state, primary) else primary

    def _is_data_unfit(self) -> bool:
        """Returns whether this replica's data is too old or incomplete for a failover, and logs the
        reason.
        """
        state = self._state
        if self._manual.can_start and (
            state.synced or self._replaces_restarted() or not state.settings.write_acks
        ):
            return False
        obstacle = data_obstacle(state)
        reason = LOG_TEXTS[obstacle] if obstacle is not None else ""
        if reason and reason != self._refusal:
            state.trace("warning", f"Currently unable to failover: {reason}")
        self._refusal = reason
        return bool(reason)

    def _replaces_restarted(self) -> bool:
        return self._manual.is_chosen and self._state.primary_is_comparing

    def tick(self) -> None:
        primary = self._eligible_to_replace()
        if primary is None:
            self._is_left_out, self._disputed_since_ms, self._late_vote_ms = False, None, 0
            if self._start_ms is not None:
                self.abandon()
            return
        if self._is_data_unfit():
            self._give_up()
            return
        now_ms = self._state.now_ms
        if self._start_ms is None or now_ms - self._start_ms >= self._retry_ms():
            self._schedule(primary)
        if not self._is_in_progress():
            self._give_up()
        elif self._is_hopeless(primary):
            self._give_up()
            self._start_ms = now_ms + REPEAT_MS
        elif self._epoch is None:
            self._wait_for_start(primary)
        elif self._epoch <= primary.config_epoch:
            self._lose()
            self._take_epoch(primary)
        if not self._request.is_due:
            return
        if self._has_majority:
            self._win(primary)
        elif self._epoch is not None:
            self._request_votes(primary)
        elif self._backoffs:
            # Another election waits for our votes to be withdrawn, and the first request may have been lost.
            for voter in self._request.next_round():
                self._release(voter, primary.node_id, self._state.current_epoch)

    def _is_hopeless(self, primary: Peer) -> bool:
        """Returns whether too few voters are reachable to win an election against a primary that is not FAIL.

        This is checked only with cluster-write-acks, where even a lost election does harm: once some nodes
        have voted to replace a primary, that primary no longer counts toward any majority.
        """
        state = self._state
        if not state.settings.write_acks or primary.failed:
            return False
        return len(state.voters.ids) - len(self._absent_voters(primary)) < state.voters.quorum

    def _unreachable(self) -> set[str]:
        voters = {each: self._state.peers.get(each) for each in self._state.voters.failing_ids}
        return {each for each, peer in voters.items() if peer is None or peer.seems_down()}

    def _is_in_progress(self) -> bool:
        state = self._state
        return self._start_ms is not None and state.now_ms - self._start_ms <= self._timeout_ms()

    def _schedule(self, primary: Peer) -> None:
        state = self._state
        self.abandon()
        self._is_fast = state.settings.fast_failover or state.restored_ms is not None
        # The ranks need fresh offsets. A crash check has asked for them already.
        if not (self._manual.can_start or self._crashes.is_down(primary)):
            self._prober.probe_all(ranking.siblings(state))
        if self._manual.can_start or self._is_fast:
            self._start_ms = state.now_ms
            return
        delay_ms = min(DELAY_MAX_MS, state.settings.node_timeout_ms // 4)
        self._rank = ranking.rank(state)
        wait_ms = delay_ms + state.rng.randint(0, delay_ms) + self._rank * RANK_DELAY_MS
        self._start_ms = state.now_ms + wait_ms
        state.trace(
            "warning",
            f"Start of election delayed for {wait_ms} milliseconds "
            f"(rank #{self._rank}, offset {state.offset}).",
        )

    def _wait_for_start(self, primary: Peer) -> None:
        state = self._state
        assert self._start_ms is not None
        is_ranked = not (self._manual.can_start or self._is_fast)
        if is_ranked and (rank := ranking.rank(state)) > self._rank:
            self._start_ms += (rank - self._rank) * RANK_DELAY_MS
            self._rank = rank
            state.trace("warning", f"Replica rank updated to #{rank}.")
        if state.now_ms >= self._due_ms():
            self._take_epoch(primary)

    def _due_ms(self) -> int:
        """Returns when to request votes."""
        assert self._start_ms is not None
        if self._backoffs or self._manual.can_start:
            return self._start_ms
        # The request of a better replica waits for its disk, which may be as slow as ours.
        delay_ms = self._state.disk_allowance_ms + FAST_RANK_DELAY_MS * self._is_fast
        return self._start_ms + (delay_ms and ranking.strict_rank(self._state) * delay_ms)

    def _take_epoch(self, primary: Peer, *, skip: int = 0) -> None:
        state = self._state
        failed_ids = (peer.node_id for peer in state.failing.values() if peer.failed and peer.owned)
        if not self._manual.can_start:
            skip += sum(node_id < primary.node_id for node_id in failed_ids)
        self._epoch, self._primary_id = state.new_epoch(skip=skip), primary.node_id
        self._recent.append((self._epoch, state.now_ms))
        self._request.restart()
        self._refusals.clear()
        self._rivals.clear()
        self._has_asked = False
        state.save(durable=True)
        text = f"Starting a failover election for epoch {self._epoch}."
        state.emit(ClusterEvent("warning", text, "election", state.me.node_id, primary.node_id, self._epoch))

    def _request_votes(self, primary: Peer) -> None:
        state = self._state
        assert self._epoch is not None
        first, self._has_asked = not self._has_asked, True
        request = VoteRequest(
            state.me.node_id,
            state.current_epoch,
            self._epoch,
            primary.config_epoch,
            primary.owned,
            self._manual.can_start,
            state.voters.listed,
        )
        for voter in self._request.next_round(skip=state.voters.settled(self._voted_out())):
            # Voters marked FAIL are usually dead, so they are asked only from the second round on.
            if not (first and voter.failed) and (voter is not primary or self._asks_primary()):
                if not first and voter is not state.me:
                    # The primary may have died before its latest claim reached this voter.
                    claim = primary.claim_fact()
                    state.send(voter, Update(state.me.node_id, state.current_epoch, claim))
                    self._forward_record(voter, primary)
                state.send(voter, request)

    def _forward_record(self, voter: Peer, primary: Peer) -> None:
        """Forwards our primary's newest list of in-sync replicas to a voter that has not voted for us yet.

        That voter may have an older list that leaves this replica out, and would then refuse its vote
        forever. We know the newest list because the other voters attach it to their votes.
        """
        newest = self._newest_record(primary)
        if newest is not None and newest.primary_id == primary.node_id and voter.node_id not in self._votes:
            self._state.send(voter, InSync(self._state.me.node_id, self._state.current_epoch, newest))

    def _newest_record(self, primary: Peer) -> SyncRecord | None:
        return newest_about(primary, self._votes.values())

    def _may_win(self, primary: Peer) -> bool:
        """Returns False if our data is old and no in-sync record covers it. Voters without a record
        grant any request, for example if the primary did not have cluster-write-acks.
        """
        record = self._newest_record(primary)
        if record is None or not record.members:
            return self._manual.can_start or not is_too_old(self._state)
        return self._replaces_restarted() or not self._has_synced_from_rival(record)

    def _has_synced_from_rival(self, record: SyncRecord) -> bool:
        """Returns whether our data comes from a primary that the record's author has overtaken. That sync may
        have discarded writes which we had acknowledged to the author.
        """
        source = self._state.data_source if self._state.me.node_id in record.members else None
        return source is not None and source[0] != record.primary_id and source[1] < record.config_epoch

    def receive_record(self, source: Peer, message: InSync) -> None:
        """Handles an in-sync record. A voter stores it, and a candidate learns why a voter has refused."""
        self._records.receive(source, message)
        if (
            self._epoch is not None
            and source.node_id in self._state.voters
            and source.node_id != self._primary_id
        ):
            self._is_left_out |= (
                not self._votes.keys() - {self._state.me.node_id}
                and self._state.me.node_id not in message.record.members
            )

    def obstacle(self) -> Obstacle | None:
        """Returns why this replica will not replace its failed primary by itself, or None."""
        state, primary = self._state, self._state.primary()
        if primary is None or not primary.failed or not (primary.owned or state.primary_imports()):
            return None
        if state.settings.replica_no_failover:
            return Obstacle.NO_FAILOVER
        if self._is_left_out:
            return data_obstacle(state) or Obstacle.NOT_IN_SYNC
        since_ms = self._disputed_since_ms
        if since_ms is not None and state.now_ms - since_ms > 2 * state.settings.election_ms:
            return Obstacle.VOTER_IN_DOUBT
        has_majority = len(self._votes) >= state.voters.quorum
        return Obstacle.DATA_TOO_OLD if has_majority and not self._may_win(primary) else data_obstacle(state)

    def _asks_primary(self) -> bool:
        """Returns whether the primary that is being replaced is asked for its vote too.

        In a manual failover the primary is asked, because a cluster of two primaries has no majority without
        it.

        With cluster-write-acks the primary is not asked. Its vote would stop it from updating its list of
        in-sync replicas, so it could not acknowledge writes if the election failed. The exception is a
        primary that has restarted and is not serving yet. Such a primary is asked if no majority is possible
        without it. So is the primary of an unsharded cluster, which could otherwise spare no other voter.
        """
        may_vote = not self._state.settings.write_acks or self._state.voters.listed is not None
        return self._is_unanimous() or (self._manual.can_start and may_vote)

    def _is_unanimous(self) -> bool:
        state = self._state
        return (
            self._replaces_restarted()
            and state.needs_every_vote()
            and (state.me.primary_id or "") in state.voters
        )

    def _voted_out(self) -> dict[str, tuple[str, ...]]:
        """Returns, for each voter that has voted for us, the primaries that it has voted to replace.

        When every vote is needed, our primary votes too, and reports that it has voted to replace itself.
        Such reports are ignored: they guard against a second majority, which cannot exist here.
        """
        is_unanimous = self._is_unanimous()
        return {voter: () if is_unanimous else vote.voted_out for voter, vote in self._votes.items()}

    def receive_vote(self, source: Peer, message: Vote) -> None:
        state = self._state
        waited_ms = state.now_ms - dict(self._recent).get(message.election_epoch, state.now_ms)
        if message.election_epoch != self._epoch:
            self.missed_vote_ms = min(waited_ms, 2 * SAVE_MAX_MS)
        if waited_ms > self._timeout_ms():
            self._late_vote_ms = 2 * min(waited_ms, 2 * SAVE_MAX_MS)
        if message.election_epoch != self._epoch or source.node_id not in state.voters or self._has_majority:
            return
        self._votes[source.node_id] = message
        self._rivals.pop(source.node_id, None)
        self._is_left_out = False
        state.me.missed_ms = max(state.me.missed_ms, message.missed_ms)
        if state.autopilot_saved.inherit(message.coordinator_term, message.coordinator_record):
            state.save(durable=True)
        primary = self._eligible_to_replace()
        # Count only current voters. A voter that was replaced after voting shares one vote with its
        # successor.
        votes = {voter: ids for voter, ids in self._voted_out().items() if voter in state.voters}
        if primary is None or not self._is_in_progress():
            return
        if not state.synced and (record := self._newest_record(primary)) is not None and record.members:
            # The primary had cluster-write-acks, even if we have not, so files without a proof will not do.
            state.restored_ms = None
        if self._is_data_unfit() or not self._may_win(primary):
            return
        if state.voters.is_majority(votes):
            if state.voter_list.agreed.ids and primary.owned and not state.voters.include_me:
                self._has_majority, self._request.due_ms = True, state.now_ms + LISTING_WAIT_MS
                self._agreement.ask_for_vote_of(primary.node_id)
            else:
                self._win(primary)
        elif len(votes) >= state.voters.quorum:
            self._disputed_since_ms = self._disputed_since_ms or state.now_ms
            if self._must_back_off(primary, votes):
                self._back_off()

    def _win(self, primary: Peer) -> None:
        state, epoch = self._state, self._epoch
        assert epoch is not None
        # Store the voters' in-sync records only after winning. Their vote fences may come from abandoned
        # elections.
        for vote in self._votes.values():
            self._records.learn(vote)
        text = "Failover election won: I'm the new master."
        state.emit(ClusterEvent("warning", text, "election-won", state.me.node_id, primary.node_id, epoch))
        self._epoch = self._disputed_since_ms = None
        newest = self._newest_record(primary), self._newest_record(state.me)
        by_replicas = all(record is not None and record.has_replica_lease for record in newest)
        self.take_over(primary, max(state.me.config_epoch, epoch), succeeds_replica_lease=by_replicas)

    def _back_off(self) -> None:
        self._give_up()
        wait_ms = BACKOFF_MS << min(self._backoffs, 4)
        self._start_ms = self._state.now_ms + wait_ms + self._state.rng.randint(0, wait_ms)
        self._start_ms += self._state.disk_allowance_ms
        self._backoffs += 1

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
        state = self._state
        if message.rival_id == state.me.node_id:
            self.note_voted_out(source, (state.me.primary_id or "",))
        if message.election_epoch != self._epoch or source.node_id not in state.voters or self._has_majority:
            return
        if not (self._refusals or self._rivals):
            self._first_refusal_ms = state.now_ms
        if message.rival_id:
            self._rivals[source.node_id] = message.rival_id
        else:
            self._rivals.pop(source.node_id, None)
            self._refusals.add(source.node_id)
        primary = self._eligible_to_replace()
        lost = self._refusals.union(self._rivals, self._absent_voters(primary) - self._votes.keys())
        is_in_reach = len(lost) <= len(state.voters.ids) - state.voters.quorum
        is_in_reach &= state.now_ms - self._first_refusal_ms < ANSWER_MS + state.disk_allowance_ms
        if primary is None or is_in_reach or not self._is_in_progress():
            return
        if any(rival_id < state.me.node_id for rival_id in self._rivals.values()):
            self._back_off()
        elif not message.rival_id:
            self._lose()
            # Forced elections are not staggered, so without a random skip they would collide again.
            self._take_epoch(primary, skip=state.rng.randint(0, 2) if self._manual.can_start else 0)

    def _absent_voters(self, primary: Peer | None) -> set[str]:
        """Returns the ids of the slot-owning primaries from which this candidate can expect no vote.

        They are the unreachable ones, and the primary being replaced unless it is asked to vote.
        """
        if primary is None or primary.node_id not in self._state.voters or self._asks_primary():
            return self._unreachable()
        return self._unreachable() | {primary.node_id}

    def take_over(self, primary: Peer, config_epoch: int, *, succeeds_replica_lease: bool = False) -> None:
        """Promotes this replica and claims all of the primary's slots at `config_epoch`."""
        slots = primary.owned
        is_automatic = self._manual.is_chosen or (self._start_ms is not None and not self._manual.can_start)
        beaten = ranking.preferred_siblings(self._state) if is_automatic else frozenset()
        self.passed_over = beaten, self._state.now_ms
        self._state.promises.promoted(succeeds_replica_lease=succeeds_replica_lease)
        self._state.raise_epoch(config_epoch)
        self._state.trace("warning", f"configEpoch set to {config_epoch} after successful failover")
        self._roles.abandon_failover()
        self._roles.promote(slots, config_epoch)
        self._slots.take_over(slots)
        self._state.save(durable=True)

    def has_lost_promotion(self, claim: ClaimFact) -> bool:
        """Returns whether our successor says that it is our replica again, at its old epoch. Without
        cluster-write-acks, a promotion is announced before its fsync, so a power cut can cause that.
        """
        state, primary = self._state, self._state.primary()
        if primary is None or (claim.node_id, claim.primary_id) != (primary.node_id, state.me.node_id):
            return False
        is_rolled_back = claim.version > primary.claim_version and claim.config_epoch < primary.config_epoch
        return is_rolled_back and bool(primary.owned) and not state.settings.write_acks

    def take_back(self, primary: Peer, claim: ClaimFact) -> None:
        """Takes over in the epoch of a lost promotion, so that the winner of any later election prevails."""
        state = self._state
        if not state.me.is_loading or all(each.is_loading for each in ranking.siblings(state)):
            state.trace("warning", f"Taking over again: {primary.node_id} has lost its promotion.")
            epoch, primary.config_epoch = primary.config_epoch, claim.config_epoch
            self.take_over(primary, epoch)
