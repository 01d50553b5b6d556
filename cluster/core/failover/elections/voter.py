"""The voter's side of a failover election.

A voter grants one vote per epoch and saves it before sending it, so an epoch cannot have two winners.
Epochs only grow, so the claim of a later winner beats that of an earlier one. A repeated request gets
the same vote.

Shards that fail together hold their elections in parallel, so a voter may vote in several epochs in any
order, once in each. Two further rules keep this safe:
- Winners become voters during these elections. A winner votes only in epochs above the one it won, because
  its predecessor may have voted up to there. Otherwise two candidates could win the same epoch, each with a
  majority of a different set of voters.
- A voter's votes about one primary have increasing epochs. Two majorities for one shard share a voter, so the
  later winner has the higher epoch and its claim prevails.

After a vote, a voter refuses the shard's other replicas for two node timeouts, because a second winner would
discard the writes of the first. This *hold* ends early if the candidate has crashed, stays silent or cannot
win. No rule of cluster-write-acks depends on it.
"""

from __future__ import annotations

from dataclasses import replace

from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover.elections.crashes import Crashes
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import InSync, Vote, VoteRefused, VoteRequest
from starling.protocol.values import component

VOTES_KEPT = 4096


@component
class RequestedSlots:
    """Checks the slots in a request for a vote, and corrects a candidate whose view of them is outdated."""

    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap

    def denial_reason(self, source: Peer, primary: Peer, message: VoteRequest) -> str:
        if not message.slots:
            return self._slotless_denial_reason(source, primary, message)
        owner_ids = self._slot_map.owners.among(message.slots)
        for owner_id in sorted(owner_ids):
            owner = self._members.peers[owner_id]
            if owner.config_epoch > message.config_epoch:
                self._outbox.send_claim(source, owner)
                return "a slot that it claims has a newer owner"
        # The candidate will ask again, by which time gossip has updated whichever node is behind.
        return "" if owner_ids == {primary.node_id} else "the slots that it claims are not its master's"

    def _slotless_denial_reason(self, source: Peer, primary: Peer, message: VoteRequest) -> str:
        """Returns the reason to deny a vote to replace a primary that has no slots, or "" to grant the vote.

        Such a primary may be importing its first slots, and so have keys to take over. A vote request is
        normally checked against the current owners of its slots. This one has no slots, so the config epoch
        in the request must match the one that we know for the primary.
        """
        newer = primary if primary.owned or primary.is_replica else self._members.successor(primary)
        if newer is not None:
            self._outbox.send_claim(source, newer)
        is_current = newer is None and message.config_epoch == primary.config_epoch
        return "" if is_current else "its view of its master differs from ours"


@component
class Voter:
    """Grants or refuses the votes that candidates request."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _epochs: parts.Epochs
    _votes: parts.Votes
    _management: parts.Management
    _records: SyncRecords
    _crashes: Crashes
    _requested_slots: RequestedSlots

    def __post_init__(self) -> None:
        self._voted: dict[int, str] = {}
        self._voted_last = 0
        self._voted_up_to: int | None = None

    def receive_request(self, source: Peer, message: VoteRequest) -> None:
        """Handles a candidate's request for a failover vote, and sends the vote if it is granted."""
        if not self._voters.include_me:
            return
        epoch = message.election_epoch
        self._remember_votes()
        if self._voted.get(epoch) == source.node_id and epoch > self._epochs.inherited:
            self._send_vote(source, epoch)
            return
        if self._has_voted(epoch):
            refusal = VoteRefused(*self._outbox.header(), epoch, self._rival_of(source))
            self._outbox.answer(source, refusal)
            return
        reason = self._denial_reason(source, message)
        if reason:
            self._outbox.trace("debug", f"Failover auth denied to {source.node_id}: {reason}")
            return
        primary = self._primary_to_replace(source)
        assert primary is not None
        if self._is_outdated(primary, epoch):
            self._outbox.answer(source, VoteRefused(*self._outbox.header(), epoch))
            return
        self._records.fence(primary, source, epoch, message.slots)
        self._epochs.record_vote(epoch)
        self._voted[epoch] = source.node_id
        self._voted_last = self._epochs.last_vote
        text = f"Failover auth granted to {source.node_id} for epoch {epoch}"
        self._outbox.emit(ClusterEvent("warning", text, "vote", source.node_id, primary.node_id, epoch))
        self._send_vote(source, epoch)

    def _rival_of(self, source: Peer) -> str:
        """Returns the other replica of the candidate's primary that has our vote, or "".

        A refusal names it so that one of the two backs off. Otherwise both would retry at once, in the same
        epoch again, until their elections time out.
        """
        primary = self._primary_to_replace(source)
        if primary is None or not source.is_replica:
            return ""
        return self._holder(primary, source.node_id)

    def _holder(self, primary: Peer, candidate_id: str = "") -> str:
        """Returns the replica other than `candidate_id` for which we hold our vote about `primary`, or "".
        This also checks whether that replica still runs for election.

        A silent replica may return and win, so it yields only to a candidate, whose epoch will be higher.
        """
        outbox = self._outbox
        votes = self._votes.granted
        hold_ms = 2 * self._env.settings.node_timeout_ms + outbox.disk_allowance_ms
        holder_id = votes.rival(primary, candidate_id, self._env.now_ms - hold_ms)
        if holder_id in ("", self._members.me.node_id):
            if holder_id and candidate_id:
                outbox.send(self._members.me, VoteRefused(*outbox.header(), 0, holder_id))
            return holder_id
        holder = self._members.get(holder_id)
        since_ms = self._env.now_ms - self._env.settings.candidate_silence_ms
        may_time_out = candidate_id and not votes.rival(primary, candidate_id, since_ms)
        if (
            holder is None
            or self._crashes.is_down(holder)
            or (may_time_out and 0 < holder.ping_sent_ms <= since_ms)
        ):
            outbox.trace("notice", f"No longer waiting for the election of {holder_id}: it does not answer")
            votes.end_hold(primary.node_id, holder_id)
            return ""
        self._crashes.check_candidate(holder)
        # A candidate that has restarted or cannot win answers with ElectionEnded.
        outbox.send(holder, VoteRefused(*outbox.header(), 0, holder_id))
        return holder_id

    @staticmethod
    def _is_outdated(primary: Peer, epoch: int) -> bool:
        """Returns whether `epoch` is too low for an election to replace `primary`.

        `epoch` must exceed the primary's config epoch, the epoch of our last vote in an election for its
        slots, and any new config epoch that we have approved for the primary.
        """
        return epoch <= max(primary.config_epoch, primary.voted_epoch, primary.granted_epoch)

    def _remember_votes(self) -> None:
        """Clears the table of the epochs in which this node has voted: at startup, after CLUSTER RESET, or
        when the table is full.

        Only the highest such epoch is kept (lastVoteEpoch). All epochs up to that one then count as used, so
        this node cannot vote twice in an epoch.
        """
        last = self._epochs.last_vote
        was_reset = last < self._voted_last
        if self._voted_up_to is None or was_reset or len(self._voted) >= VOTES_KEPT:
            self._voted_up_to = self._voted_last = last
            self._voted.clear()

    def _has_voted(self, epoch: int) -> bool:
        """Returns whether this node, or the primary that it replaced, may have voted in `epoch`.

        The replaced primary may have voted in any epoch up to this node's config epoch.
        """
        used = max(
            self._voted_up_to or 0, self._members.me.config_epoch, self._voters.last_epoch_of_former_voters()
        )
        return epoch in self._voted or epoch <= max(used, self._epochs.inherited)

    def _send_vote(self, source: Peer, epoch: int) -> None:
        saved = self._management.saved
        vote = Vote(*self._outbox.header(), epoch, self._records.all(), self._records.voted_out())
        if saved.term:
            vote = replace(vote, coordinator_term=saved.term, coordinator_record=saved.record)
        primary = self._primary_to_replace(source)
        record = self._records.about(primary) if primary is not None else None
        if primary is source and (last := self._records.of_departed_successor(source)):
            record = last
            if successor := self._members.get(last.primary_id):
                self._outbox.send_claim(source, successor)
        vote = replace(
            vote,
            open_votes=self._votes.open_votes(),
            voters_version=self._voters.stated_version,
            shard_record=record,
            missed_ms=source.missed_ms,
        )
        self._outbox.answer(source, vote)

    def _primary_to_replace(self, source: Peer) -> Peer | None:
        """Returns the primary whose slots the candidate `source` asks for, or None if there is none.

        That is normally the candidate's primary. A primary can also be the candidate for its own slots, to
        obtain a new config epoch.
        """
        if source.is_replica:
            return self._members.peers.get(source.primary_id or "")
        return source

    def _denial_reason(self, source: Peer, message: VoteRequest) -> str:
        if message.election_epoch > self._epochs.current:
            return "its election epoch is above the current epoch"
        primary = self._primary_to_replace(source)
        if primary is None:
            return "it is not a replica of a known master"
        if primary is self._members.me and source is not primary and not self._voters.primary_may_vote():
            return "it would replace this node"
        if self._records.forbids(source, primary):
            if source.is_replica and (record := self._records.about(primary)) is not None:
                # The candidate can then report that it needs an operator.
                self._outbox.answer(source, InSync(*self._outbox.header(), record))
            return "it may lack writes that its master has acknowledged"
        if self._management.saved.is_being_removed(source.node_id):
            return "it is being removed from the cluster"
        # After a crash, the candidate does not wait for its FAIL to reach us.
        if not (primary.failed or message.force or self._crashes.is_down(primary)):
            return "its master is up"
        if rival_id := self._holder(primary, source.node_id):
            if source.is_replica:
                refusal = VoteRefused(*self._outbox.header(), message.election_epoch, rival_id)
                self._outbox.answer(source, refusal)
            return "another replica of its master got our vote recently"
        return self._requested_slots.denial_reason(source, primary, message)

    def voted_to_replace(self, peer: Peer) -> bool:
        """Returns whether this node recently voted for a replica to replace this primary."""
        return not peer.is_replica and bool(self._holder(peer))
