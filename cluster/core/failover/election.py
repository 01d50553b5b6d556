"""A replica takes over from its failed primary, by a majority of the primaries that own slots.

Redis's rules. The replica waits a little (for FAIL to reach the voters; the lower its rank by replication
offset, the less), takes a new epoch, and asks. A primary gives one vote an epoch, on disk before it is sent,
so that two majorities in one epoch cannot be; epochs only grow, so a later winner's claim beats an earlier
one's. Shards that lost their primaries together do not wait for each other: each takes an epoch of its own,
by the place of its primary among the dead, and a voter may vote in several epochs in any order, in each once.
Who votes changes meanwhile, as the winners become voters: a winner votes only above the epoch that it won, up
to which whom it has replaced may have voted. Else two could win one epoch, each with a majority of its time.
About one primary it votes in rising epochs only: two majorities for one shard share a voter, so the one that
was won later has the higher epoch, and its claim stands.
Two that come to the same epoch split its votes. A voter that has given its vote to the other says so, and
once a majority is out of reach the candidate takes a newer epoch, at once: whoever voted for it before does
so again. An election that is lost for another reason is tried again after twice its time. Requests are
repeated while the election lasts: a datagram may be lost, and a voter may not have heard of the FAIL yet. The
vote is the same however often it is asked for.

A candidate that gives up tells the voters (ElectionEnded), and they take back their votes. That matters most
with cluster-write-acks, where a primary that was voted against no longer counts as a voter: elections against
several live primaries at once block each other. So a candidate steps back when it needs the vote of a primary
with a smaller id that is being voted against, and does not stand against a live primary while too few voters
are reachable.

Redis waits 500 ms and up to 500 more by chance before it asks. With a node-timeout below 2 s that would be
much of the outage, so both are at most a quarter of node-timeout here.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover import shards
from starling.cluster.core.failover.roles import Roles
from starling.cluster.core.failover.sync_records import SyncRecords, settled, sound
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import State
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.gossip.messages import (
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
REPEAT_MS = 100
STEP_BACK_MS = 200
VOTES_KEPT = 4096


class Election:
    """Both sides: asking for votes and giving them.

    `probe(peer)` asks a member for a sign, which carries its offset. `by_hand()` says whether a manual
    failover may start its election now; `by_hand_pending()` whether one is under way; `is_chosen()` whether
    our restarted primary has asked for it.
    """

    def __init__(self, state: State, slots: Slots, roles: Roles, records: SyncRecords) -> None:
        self._state = state
        self._records = records
        self._slots = slots
        self._roles = roles
        self._start_ms: int | None = None
        self._epoch: int | None = None
        self._rank = 0
        self._votes: dict[str, tuple[str, ...]] = {}
        self._voters_records: dict[str, tuple[SyncRecord, ...]] = {}
        self._primary_id = ""
        self._steps_back = 0
        self._refusals: set[str] = set()
        self._has_asked = False
        self._next_ask_ms = 0
        self._voted: dict[int, str] = {}
        self._voted_last = 0
        self._voted_up_to: int | None = None
        self._refusal = ""
        self.probe: Callable[[Peer], None] = lambda _: None
        self.by_hand: Callable[[], bool] = lambda: False
        self.is_chosen: Callable[[], bool] = lambda: False
        self.by_hand_pending: Callable[[], bool] = lambda: False

    def abandon(self) -> None:
        self._give_up()
        self._start_ms = None
        self._steps_back = 0
        self._votes.clear()

    def _give_up(self) -> None:
        if self._epoch is not None:
            for voter in self._state.primaries:
                self._release(voter, self._primary_id, self._epoch)
        self._lose()

    def _release(self, voter: Peer, primary_id: str, epoch: int) -> None:
        state = self._state
        if voter is not state.me and voter.supports(Capability.EXTENSIBLE):
            state.send(voter, ElectionEnded(state.me.node_id, state.current_epoch, primary_id, epoch))

    def note_doubts(self, voter: Peer, doubted: tuple[str, ...]) -> None:
        """Repeats ElectionEnded to a voter that still doubts our primary: it may have been lost, or we may
        have restarted during the election."""
        state = self._state
        if state.me.is_replica and state.me.primary_id in doubted and self._epoch is None:
            self._release(voter, state.me.primary_id, state.current_epoch)

    def _lose(self) -> None:
        if self._epoch is not None:
            text = f"Failover election for epoch {self._epoch} has come to nothing."
            self._state.emit(
                ClusterEvent("verbose", text, "election-lost", self._state.me.node_id, epoch=self._epoch)
            )
        self._epoch = None

    def deadline_ms(self) -> int | None:
        stands = self._may_stand() is not None
        if stands and self._refused():
            # Our data may grow too old in the middle of an election.
            return None if self._epoch is None else self._state.now_ms
        if self._start_ms is None:
            return self._state.now_ms if stands else None
        if self._epoch is not None:
            return self._next_ask_ms
        if self._is_open():
            return max(self._start_ms, self._state.now_ms)
        return self._start_ms + 2 * self._state.settings.election_ms

    # the candidate

    def _may_stand(self) -> Peer | None:
        """The primary to take over from, if this replica should do so now."""
        state = self._state
        primary = state.primary()
        if not state.me.is_replica or primary is None or primary.is_replica:
            return None
        if not primary.owned and not state.primary_imports():
            return None
        if self.by_hand():
            return primary
        if self.by_hand_pending() or not primary.failed or state.settings.replica_no_failover:
            return None
        return primary

    def _refused(self) -> bool:
        """Whether our data is too old to take over with."""
        state = self._state
        if self.by_hand() and (state.synced or self._replaces_restarted() or not state.settings.write_acks):
            return False
        timeout_ms = state.settings.node_timeout_ms
        age_ms = state.data_age_ms - timeout_ms  # the time that it took to notice the failure
        factor = state.settings.replica_validity_factor
        # A node that was never in step with a primary, or is in the middle of a full copy, has nothing to
        # serve: it may have come back empty a moment ago.
        too_old = not state.synced or age_ms > timeout_ms * factor
        lacks_data = not state.synced and bool(state.settings.write_acks)
        refused = (bool(factor) and too_old) or lacks_data or state.syncing
        reason = "Disconnected from master for longer than allowed." if refused else ""
        if state.diverged:
            reason = "A command from the master could not be applied."
        if reason and reason != self._refusal:
            state.trace("warning", f"Currently unable to failover: {reason}")
        self._refusal = reason
        return bool(reason)

    def _replaces_restarted(self) -> bool:
        return self.is_chosen() and self._state.primary_is_comparing

    def tick(self) -> None:
        primary = self._may_stand()
        if primary is None:
            if self._start_ms is not None:
                self.abandon()
            return
        if self._refused():
            self._give_up()
            return
        now_ms = self._state.now_ms
        if self._start_ms is None or now_ms - self._start_ms >= 2 * self._state.settings.election_ms:
            self._schedule(primary)
        if not self._is_open():
            self._give_up()
        elif self._is_hopeless(primary):
            self._give_up()
            self._start_ms = now_ms + REPEAT_MS
        elif self._epoch is None:
            self._wait_our_turn(primary)
        elif self._epoch <= primary.config_epoch:
            self._lose()
            self._take_epoch(primary)
        if self._epoch is not None and now_ms >= self._next_ask_ms:
            self._ask(primary)

    def _is_hopeless(self, primary: Peer) -> bool:
        """Whether asking could only take a live primary out of the voters, without replacing it."""
        state = self._state
        if not state.settings.write_acks or primary.failed:
            return False
        return len(state.primary_ids) - len(self._silent(primary)) < state.quorum()

    def _unreachable(self) -> set[str]:
        voters = (self._state.peers[node_id] for node_id in self._state.failing_primaries)
        return {voter.node_id for voter in voters if voter.suspected or voter.fail_holds()}

    def _is_open(self) -> bool:
        state = self._state
        return self._start_ms is not None and state.now_ms - self._start_ms <= state.settings.election_ms

    def _schedule(self, primary: Peer) -> None:
        state = self._state
        self.abandon()
        if self.by_hand():
            self._start_ms = state.now_ms
            return
        delay_ms = min(DELAY_MAX_MS, state.settings.node_timeout_ms // 4)
        self._rank = self._our_rank(primary)
        wait_ms = delay_ms + state.rng.randint(0, delay_ms) + self._rank * RANK_DELAY_MS
        self._start_ms = state.now_ms + wait_ms
        state.trace(
            "warning",
            f"Start of election delayed for {wait_ms} milliseconds "
            f"(rank #{self._rank}, offset {state.offset}).",
        )
        for sibling in self._siblings(primary):
            self.probe(sibling)

    def _siblings(self, primary: Peer) -> list[Peer]:
        state = self._state
        ids = state.replica_index.of(primary.node_id)
        return [state.peers[node_id] for node_id in ids if node_id != state.me.node_id]

    def _our_rank(self, primary: Peer) -> int:
        """How many replicas of our primary have more of its data."""
        return sum(
            not sibling.no_failover and not sibling.failed and sibling.replication_offset > self._state.offset
            for sibling in self._siblings(primary)
        )

    def _wait_our_turn(self, primary: Peer) -> None:
        state = self._state
        assert self._start_ms is not None
        if not self.by_hand() and (rank := self._our_rank(primary)) > self._rank:
            self._start_ms += (rank - self._rank) * RANK_DELAY_MS
            self._rank = rank
            state.trace("warning", f"Replica rank updated to #{rank}.")
        if state.now_ms >= self._start_ms:
            self._take_epoch(primary)

    def _take_epoch(self, primary: Peer, *, skip: int = 0) -> None:
        state = self._state
        dead = (peer.node_id for peer in state.failing.values() if peer.failed and peer.owned)
        state.current_epoch += 1 if self.by_hand() else 1 + sum(node_id < primary.node_id for node_id in dead)
        state.current_epoch += skip
        self._epoch, self._primary_id = state.current_epoch, primary.node_id
        self._voters_records.clear()
        self._votes.clear()
        self._refusals.clear()
        self._has_asked = False
        self._next_ask_ms = state.now_ms
        state.save(durable=True)
        text = f"Starting a failover election for epoch {self._epoch}."
        state.emit(ClusterEvent("warning", text, "election", state.me.node_id, primary.node_id, self._epoch))

    def _ask(self, primary: Peer) -> None:
        state = self._state
        assert self._epoch is not None
        first, self._has_asked = not self._has_asked, True
        self._next_ask_ms = state.now_ms + REPEAT_MS
        request = VoteRequest(
            state.me.node_id,
            state.current_epoch,
            self._epoch,
            primary.config_epoch,
            primary.owned,
            self.by_hand(),
        )
        voted = settled(self._votes)
        for voter in state.primaries:
            # Who is held for dead is asked as well, but not at once: as a rule it is.
            needless = voter.node_id in voted or (first and voter.failed)
            if not needless and (voter is not primary or self._asks_primary()):
                if not first:
                    # It may have died before others heard what it had got last.
                    claim = primary.claim_fact()
                    state.send(voter, Update(state.me.node_id, state.current_epoch, claim))
                    self._relay_record(voter, primary)
                state.send(voter, request)

    def _relay_record(self, voter: Peer, primary: Peer) -> None:
        """A voter that missed the primary's last in-sync record would refuse us for ever. We pass on the
        newest one that came with the other votes."""
        known = (each for records in self._voters_records.values() for each in records)
        own = [record for record in known if record.primary_id == primary.node_id and record.version]
        if own and voter.node_id not in self._votes:
            newest = max(own, key=lambda record: (record.term, record.version))
            self._state.send(voter, InSync(self._state.me.node_id, self._state.current_epoch, newest))

    def _asks_primary(self) -> bool:
        """One that lives and is to be replaced by hand votes as well: of two primaries it is half. Not where
        writes wait for replicas: it would have to doubt itself, and could acknowledge nothing if that
        election came to nothing. A restarted primary acknowledges nothing anyway, and votes if it must."""
        return self._is_unanimous() or (self.by_hand() and not self._state.settings.write_acks)

    def _is_unanimous(self) -> bool:
        state = self._state
        return (
            self._replaces_restarted()
            and state.needs_every_vote()
            and state.me.primary_id in state.primary_ids
        )

    def receive_vote(self, source: Peer, message: Vote) -> None:
        state = self._state
        if message.election_epoch != self._epoch or not source.owned or source.is_replica:
            return
        # When every primary must vote, ours does so too and then doubts itself. No second majority exists
        # that the doubts would have to guard against.
        self._votes[source.node_id] = () if self._is_unanimous() else message.doubted
        self._voters_records[source.node_id] = message.records
        primary = self._may_stand()
        # A voter may have been replaced since it voted, and its place is one.
        votes = {voter: self._votes[voter] for voter in self._votes.keys() & {*state.primary_ids}}
        if primary is None or not self._is_open():
            return
        if sound(votes) >= state.quorum():
            # Not earlier: the fences in them may belong to elections that are given up meanwhile.
            for records in self._voters_records.values():
                self._records.learn(records)
            text, epoch = "Failover election won: I'm the new master.", self._epoch
            state.emit(
                ClusterEvent("warning", text, "election-won", state.me.node_id, primary.node_id, epoch)
            )
            self._epoch = None
            self.take_over(primary, max(state.me.config_epoch, epoch))
        elif len(votes) >= state.quorum() and self._must_step_back(primary, votes):
            self._give_up()
            wait_ms = STEP_BACK_MS << min(self._steps_back, 4)
            self._start_ms = state.now_ms + wait_ms + state.rng.randint(0, wait_ms)
            self._steps_back += 1

    def _must_step_back(self, primary: Peer, votes: dict[str, tuple[str, ...]]) -> bool:
        """Of elections against live primaries that block each other, the smallest id's goes first."""
        blocked = {node_id for doubted in votes.values() for node_id in doubted} & votes.keys()
        is_live = primary.node_id not in self._unreachable()
        return is_live and any(node_id < primary.node_id for node_id in blocked)

    def receive_refusal(self, source: Peer, message: VoteRefused) -> None:
        state = self._state
        if message.election_epoch != self._epoch or not source.owned or source.is_replica:
            return
        self._refusals.add(source.node_id)
        primary = self._may_stand()
        lost = self._refusals | (self._silent(primary) - self._votes.keys())
        out_of_reach = len(lost) > len(state.primary_ids) - state.quorum()
        if primary is not None and self._is_open() and out_of_reach:
            self._lose()
            # Forced elections do not spread out by rank, and would collide again in the next epoch.
            self._take_epoch(primary, skip=state.rng.randint(0, 2) if self.by_hand() else 0)

    def _silent(self, primary: Peer | None) -> set[str]:
        """The voters whose vote is not going to come."""
        if primary is None or not primary.owned or self._asks_primary():
            return self._unreachable()
        return self._unreachable() | {primary.node_id}

    def take_over(self, primary: Peer, config_epoch: int) -> None:
        """Claims all that the primary owns."""
        slots = primary.owned
        self._records.seated()
        self._state.current_epoch = max(self._state.current_epoch, config_epoch)
        self._state.trace("warning", f"configEpoch set to {config_epoch} after successful failover")
        self._roles.abandon()
        self._roles.lead(slots, config_epoch)
        self._slots.take_over(slots)
        if self._state.sync_records:
            # What the votes have taught us, we are asked for as a voter from now on.
            self._state.save(durable=True)

    # the voter

    def receive_request(self, source: Peer, message: VoteRequest) -> None:
        """Votes for a replica, or says nothing; a stale claim is told who owns the slots."""
        state = self._state
        if not state.me.owned or state.me.is_replica:
            return
        epoch = message.election_epoch
        self._remember_votes()
        if self._voted.get(epoch) == source.node_id:
            self._send_vote(source, epoch)
            return
        if self._has_voted(epoch):
            state.answer(source, VoteRefused(state.me.node_id, state.current_epoch, epoch))
            return
        why = self._denial_reason(source, message)
        if why:
            state.trace("debug", f"Failover auth denied to {source.node_id}: {why}")
            return
        primary = self._primary_to_replace(source)
        assert primary is not None
        if self._is_outdated(primary, epoch):
            state.answer(source, VoteRefused(state.me.node_id, state.current_epoch, epoch))
            return
        self._records.fence(primary, source, epoch, message.slots)
        state.last_vote_epoch = max(state.last_vote_epoch, epoch)
        self._voted[epoch] = source.node_id
        self._voted_last = state.last_vote_epoch
        state.save(durable=True)
        text = f"Failover auth granted to {source.node_id} for epoch {epoch}"
        state.emit(ClusterEvent("warning", text, "vote", source.node_id, primary.node_id, epoch))
        self._send_vote(source, epoch)

    @staticmethod
    def _is_outdated(primary: Peer, epoch: int) -> bool:
        """Votes and grants about one primary go in rising epochs. The candidate can have ours in a later
        one."""
        return epoch <= max(primary.config_epoch, primary.voted_epoch, primary.granted_epoch)

    def _remember_votes(self) -> None:
        """Keeps the votes since the start; of those before only how far they went, as nodes.conf has it."""
        last = self._state.last_vote_epoch
        was_reset = last < self._voted_last
        if self._voted_up_to is None or was_reset or len(self._voted) >= VOTES_KEPT:
            self._voted_up_to = self._voted_last = last
            self._voted.clear()

    def _has_voted(self, epoch: int) -> bool:
        """Whether this node's seat may have given its vote: up to the epoch at which this node came to it,
        its predecessor's votes are its own."""
        return epoch in self._voted or epoch <= max(self._voted_up_to or 0, self._state.me.config_epoch)

    def _send_vote(self, source: Peer, epoch: int) -> None:
        records = self._records
        vote = Vote(
            self._state.me.node_id, self._state.current_epoch, epoch, records.all(), records.doubted()
        )
        self._state.answer(source, vote)

    def _primary_to_replace(self, source: Peer) -> Peer | None:
        """The primary whose place is asked for: a replica's, or its own, which it wants to hold anew."""
        if source.is_replica:
            return self._state.peers.get(source.primary_id or "")
        return source if source.owned or source.node_id in self._state.sync_records else None

    def _denial_reason(self, source: Peer, message: VoteRequest) -> str:
        state = self._state
        if message.election_epoch > state.current_epoch:
            return "it asks for an epoch that nobody has come to"
        primary = self._primary_to_replace(source)
        if primary is None:
            return "it is no replica of a known master"
        may_step_down = state.is_comparing_data and state.needs_every_vote()
        if primary is state.me and state.settings.write_acks and not may_step_down:
            return "it is to take our own place"
        if self._records.forbids(source, primary):
            return "it may lack writes that its master has acknowledged"
        if not primary.failed and not message.force:
            return "its master is up"
        if self._records.has_rival(primary, source.node_id):
            return "can't vote about this master before its time"
        if not message.slots:
            return self._why_not_slotless(source, primary, message)
        owner_ids = state.owners.among(message.slots)
        for owner_id in sorted(owner_ids):
            owner = state.peers[owner_id]
            if owner.config_epoch > message.config_epoch:
                update = Update(state.me.node_id, state.current_epoch, owner.claim_fact())
                state.send(source, update)
                return "a slot that it claims has a newer owner"
        # It asks again, and what either has not heard yet it has heard by then.
        return "" if owner_ids == {primary.node_id} else "the slots that it claims are not its master's"

    def _why_not_slotless(self, source: Peer, primary: Peer, message: VoteRequest) -> str:
        """A primary that imports its first slots has keys to take over, but no slot to check the request
        by."""
        state = self._state
        newer = primary if primary.owned or primary.is_replica else shards.successor(state, primary)
        if newer is not None:
            state.send(source, Update(state.me.node_id, state.current_epoch, newer.claim_fact()))
        is_current = newer is None and message.config_epoch == primary.config_epoch
        return "" if is_current else "its view of its master is not ours"

    def doubts(self, peer: Peer) -> bool:
        """Whether we have voted, not long ago, for someone to take over from this member."""
        return not peer.is_replica and self._records.has_rival(peer)
