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
discard the writes of the first. This *hold* ends early if the candidate has crashed or stays silent. No rule
of cluster-write-acks depends on it.
"""

from __future__ import annotations

from dataclasses import replace

from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover.crashes import Crashes
from starling.cluster.core.failover.sync_records import SyncRecords, open_votes
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import shards
from starling.cluster.core.state.state import State
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.gossip.messages import InSync, Update, Vote, VoteRefused, VoteRequest, VoterListUpdate

VOTES_KEPT = 4096


class Voter:
    """Grants or refuses the votes that candidates request."""

    def __init__(self, state: State, records: SyncRecords, crashes: Crashes) -> None:
        self._state = state
        self._records = records
        self._crashes = crashes
        self._voted: dict[int, str] = {}
        self._voted_last = 0
        self._voted_up_to: int | None = None

    def receive_request(self, source: Peer, message: VoteRequest) -> None:
        """Handles a candidate's request for a failover vote, and sends the vote if it is granted.

        If the candidate asks for slots that have a newer owner, it is sent that owner's slots and config
        epoch.
        """
        state = self._state
        listed = state.voters.listed
        if not state.voters.include_me:
            return
        if listed is not None and (message.voters is None or message.voters.recency < listed.recency):
            state.answer(source, VoterListUpdate(state.me.node_id, state.current_epoch, listed))
            return
        epoch = message.election_epoch
        self._remember_votes()
        if self._voted.get(epoch) == source.node_id and epoch > state.inherited_epoch:
            self._send_vote(source, epoch)
            return
        if self._has_voted(epoch):
            refusal = VoteRefused(state.me.node_id, state.current_epoch, epoch, self._rival_of(source))
            state.answer(source, refusal)
            return
        reason = self._denial_reason(source, message)
        if reason:
            state.trace("debug", f"Failover auth denied to {source.node_id}: {reason}")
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

    def _rival_of(self, source: Peer) -> str:
        """Returns the other replica of the candidate's primary that has our vote, or "".

        A refusal names it so that one of the two backs off. Otherwise both would retry at once, in the same
        epoch again, until their elections time out.
        """
        primary = self._primary_to_replace(source)
        if primary is None or not _may_back_off(source):
            return ""
        return self._holder(primary, source.node_id)

    def _holder(self, primary: Peer, candidate_id: str = "") -> str:
        """Returns the replica other than `candidate_id` for which we hold our vote about `primary`, or "".
        This also checks whether that replica still runs for election.

        A silent replica may return and win, so it yields only to a candidate, whose epoch will be higher.
        """
        state, votes = self._state, self._state.granted_votes
        hold_ms = 2 * state.settings.node_timeout_ms + state.disk_allowance_ms
        holder_id = votes.rival(primary, candidate_id, state.now_ms - hold_ms)
        if holder_id in ("", state.me.node_id):
            return holder_id
        holder, since_ms = state.member(holder_id), state.now_ms - state.settings.candidate_silence_ms
        may_time_out = candidate_id and not votes.rival(primary, candidate_id, since_ms)
        if (
            holder is None
            or self._crashes.is_down(holder)
            or (may_time_out and 0 < holder.ping_sent_ms <= since_ms)
        ):
            state.trace("notice", f"No longer waiting for the election of {holder_id}: it does not answer")
            votes.end_hold(primary.node_id, holder_id)
            return ""
        self._crashes.check_candidate(holder)
        if holder.supports(Capability.FAST_FAILOVER):
            # A candidate that has restarted knows nothing of our vote, and answers with ElectionEnded.
            state.send(holder, VoteRefused(state.me.node_id, state.current_epoch, 0, holder_id))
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
        last = self._state.last_vote_epoch
        was_reset = last < self._voted_last
        if self._voted_up_to is None or was_reset or len(self._voted) >= VOTES_KEPT:
            self._voted_up_to = self._voted_last = last
            self._voted.clear()

    def _has_voted(self, epoch: int) -> bool:
        """Returns whether this node, or the primary that it replaced, may have voted in `epoch`.

        The replaced primary may have voted in any epoch up to this node's config epoch. In an unsharded
        cluster, former voters may have voted up to the ballot of the list.
        """
        listed = self._state.voters.listed
        used = max(self._voted_up_to or 0, self._state.me.config_epoch, listed.ballot if listed else 0)
        return epoch in self._voted or epoch <= max(used, self._state.inherited_epoch)

    def _send_vote(self, source: Peer, epoch: int) -> None:
        state, saved = self._state, self._state.autopilot_saved
        vote = Vote(
            state.me.node_id, state.current_epoch, epoch, self._records.all(), self._records.voted_out()
        )
        if saved.term and not source.lacks(Capability.AUTOPILOT):
            vote = replace(vote, coordinator_term=saved.term, coordinator_record=saved.record)
        version = state.voter_list.stated_version
        if version or source.supports(Capability.EXTENSIBLE):
            primary = self._primary_to_replace(source)
            record = self._records.about(primary) if primary is not None else None
            vote = replace(
                vote,
                open_votes=open_votes(state),
                voters_version=version,
                shard_record=record,
                missed_ms=source.missed_ms,
            )
        state.answer(source, vote)

    def _primary_to_replace(self, source: Peer) -> Peer | None:
        """Returns the primary whose slots the candidate `source` asks for, or None if there is none.

        That is normally the candidate's primary. A primary can also be the candidate for its own slots, to
        obtain a new config epoch.
        """
        if source.is_replica:
            return self._state.peers.get(source.primary_id or "")
        return source

    def _denial_reason(self, source: Peer, message: VoteRequest) -> str:
        state = self._state
        if message.election_epoch > state.current_epoch:
            return "its election epoch is above the current epoch"
        primary = self._primary_to_replace(source)
        if primary is None:
            return "it is not a replica of a known master"
        may_step_down = state.voters.listed is not None or (
            state.is_comparing_data and state.needs_every_vote()
        )
        if primary is state.me and source is not primary and state.settings.write_acks and not may_step_down:
            return "it would replace this node"
        if self._records.forbids(source, primary):
            if source.is_replica and (record := self._records.about(primary)) is not None:
                # The candidate can then report that it needs an operator.
                state.answer(source, InSync(state.me.node_id, state.current_epoch, record))
            return "it may lack writes that its master has acknowledged"
        if state.autopilot_saved.is_being_removed(source.node_id):
            return "it is being removed from the cluster"
        # After a crash, the candidate does not wait for its FAIL to reach us.
        if not (primary.failed or message.force or self._crashes.is_down(primary)):
            return "its master is up"
        if rival_id := self._holder(primary, source.node_id):
            if _may_back_off(source):
                refusal = VoteRefused(state.me.node_id, state.current_epoch, message.election_epoch, rival_id)
                state.answer(source, refusal)
            return "another replica of its master got our vote recently"
        if not message.slots:
            return self._slotless_denial_reason(source, primary, message)
        owner_ids = state.owners.among(message.slots)
        for owner_id in sorted(owner_ids):
            owner = state.peers[owner_id]
            if owner.config_epoch > message.config_epoch:
                update = Update(state.me.node_id, state.current_epoch, owner.claim_fact())
                state.send(source, update)
                return "a slot that it claims has a newer owner"
        # The candidate will ask again, by which time gossip has updated whichever node is behind.
        return "" if owner_ids == {primary.node_id} else "the slots that it claims are not its master's"

    def _slotless_denial_reason(self, source: Peer, primary: Peer, message: VoteRequest) -> str:
        """Returns the reason to deny a vote to replace a primary that has no slots, or "" to grant the vote.

        Such a primary may be importing its first slots, and so have keys to take over. A vote request is
        normally checked against the current owners of its slots. This one has no slots, so the config epoch
        in the request must match the one that we know for the primary.
        """
        state = self._state
        newer = primary if primary.owned or primary.is_replica else shards.successor(state, primary)
        if newer is not None:
            state.send(source, Update(state.me.node_id, state.current_epoch, newer.claim_fact()))
        is_current = newer is None and message.config_epoch == primary.config_epoch
        return "" if is_current else "its view of its master differs from ours"

    def voted_to_replace(self, peer: Peer) -> bool:
        """Returns whether this node recently voted for a replica to replace this primary."""
        return not peer.is_replica and bool(self._holder(peer))


def _may_back_off(candidate: Peer) -> bool:
    return candidate.is_replica and candidate.supports(Capability.FAST_FAILOVER)
