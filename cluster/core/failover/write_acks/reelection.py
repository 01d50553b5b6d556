"""Re-election: a primary runs for its own slots, to get a new config epoch.

A voter that has voted to replace this primary rejects its records at its present epoch. If that election
failed, the primary has itself *re-elected*: it requests votes as a replica would, and the epoch that it wins
becomes its own. A re-election also resolves an epoch collision if the voters are too old to support
epoch_grants.py. A replica that did win the earlier election unnoticed now loses the slots, but it cannot have
acknowledged any write. It would have needed a majority to store its record, that majority shares a voter with
ours, and this voter rejects records of an epoch below ours.

The primary learns of a vote against it from the replies to its proposals, and also from probe acks. It may
have nothing to propose, and if votes against most primaries stayed in force, no record could be agreed again.

A replaced primary may return after its successor has given all slots away and joined another shard. It learns
that from the votes of its re-election, and joins that shard too.
"""

from __future__ import annotations

from enum import StrEnum, auto

from starling.cluster.core.data.machine import Machine
from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.quorum import REPEAT_MS, QuorumRequest, VotedOut
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import Vote, VoteRefused, VoteRequest
from starling.protocol.values import component


class ReelectionPhase(StrEnum):
    IDLE = auto()
    WANTED = auto()
    REQUESTING = auto()


class ReelectionEvent(StrEnum):
    WANT = auto()
    TAKE_EPOCH = auto()
    CHANGE_VOTERS = auto()
    WIN = auto()
    ABANDON = auto()


IDLE, WANTED, REQUESTING = ReelectionPhase
WANT, TAKE_EPOCH, CHANGE_VOTERS, WIN, ABANDON = ReelectionEvent

TRANSITIONS = {
    IDLE: {WANT: WANTED, ABANDON: IDLE},
    WANTED: {TAKE_EPOCH: REQUESTING, ABANDON: IDLE},
    REQUESTING: {WIN: IDLE, TAKE_EPOCH: REQUESTING, CHANGE_VOTERS: WANTED, ABANDON: IDLE},
}


@component
class Reelection:
    """Runs this primary's re-election. `fenced_at` is the highest vote fence that voters have reported."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _local_copy: parts.LocalCopy
    _announcer: Announcer

    def __post_init__(self) -> None:
        self._me = self._members.me
        self.fenced_at = self.won_epoch = 0
        self._machine = Machine(TRANSITIONS)
        self._wanted_since_ms = self._epoch = self._ends_ms = 0
        self._request: QuorumRequest[VotedOut] = QuorumRequest(self._env, self._outbox, self._voters)

    def abandon(self) -> None:
        self._machine.apply(ABANDON)
        self._epoch = 0

    def note_fence(self, epoch: int) -> None:
        self.fenced_at = max(self.fenced_at, epoch)

    def voters_changed(self) -> None:
        if self._machine.phase is REQUESTING:
            self._machine.apply(CHANGE_VOTERS)
            self._epoch = self._ends_ms = 0

    def deadline_ms(self) -> int | None:
        is_due = self._machine.phase is not IDLE and self._slot_map.can_be_failed_over()
        return max(self._env.now_ms, self._due_ms()) if is_due else None

    def tick(self) -> None:
        if self.deadline_ms() == self._env.now_ms:
            self._request_votes()

    def note_voted_out(self, voted_out: tuple[str, ...]) -> None:
        """Starts a re-election if a probe ack says that its sender has voted to replace this primary.

        An ack during a re-election may predate it and is ignored. If the vote against us still stands, a
        later ack reports it again.
        """
        if (
            self._me.node_id in voted_out
            and self._slot_map.can_be_failed_over()
            and self._env.now_ms >= self._ends_ms
        ):
            self.start_soon()

    def start_soon(self) -> None:
        if self._machine.phase is IDLE:
            self._machine.apply(WANT)
            self._wanted_since_ms = self._env.now_ms

    def _due_ms(self) -> int:
        """Returns when to request votes next. A restarted primary has probably asked for the election against
        it. A re-election would void that one and disturb those of other shards, so it gives them time to end.
        """
        delay_ms = self._env.settings.election_ms if self._local_copy.is_comparing_data else 0
        return max(self._request.due_ms, self._wanted_since_ms + delay_ms)

    def _request_votes(self) -> None:
        if self._env.now_ms >= self._ends_ms:
            self._ends_ms = self._env.now_ms + self._env.settings.election_ms + self._outbox.disk_allowance_ms
            self._machine.apply(TAKE_EPOCH)
            self._epoch = self._epochs.start(above=self.fenced_at)
            self._request.restart()
            text = f"Starting a re-election of this primary for epoch {self._epoch}."
            me = self._me.node_id
            self._outbox.emit(ClusterEvent("warning", text, "election", me, me, self._epoch))
            if self._voters.needs_every_vote() and not self._voters.keep_their_votes:
                self._epochs.record_vote(self._epoch)
                self._count(me)
        request = VoteRequest(
            *self._outbox.header(), self._epoch, self._me.config_epoch, self._me.owned, force=True,
            voters=self._voters.old_list,
        )  # fmt: skip
        # Without a list of voters, our vote may have passed to a successor.
        myself = () if self._voters.keep_their_votes else (self._me.node_id,)
        self._request.send(request, skip={*myself, *self._request.answers})

    def receive_vote(self, source: Peer, message: Vote) -> None:
        is_open = self._machine.phase is REQUESTING and message.election_epoch == self._epoch
        if is_open and self._slot_map.can_be_failed_over():
            self._count(source.node_id)

    def receive_refusal(self, message: VoteRefused) -> None:
        """Retries after a random delay, when a voter has already voted in our election's epoch."""
        if message.election_epoch == self._epoch:
            retry_ms = self._env.now_ms + self._env.rng.randint(REPEAT_MS, 4 * REPEAT_MS)
            self._ends_ms = min(self._ends_ms, retry_ms)

    def _count(self, voter_id: str) -> None:
        self._request.record(voter_id, ())
        if self._voters.is_majority(self._request.answers):
            self._epochs.set_config_epoch(max(self._me.config_epoch, self._epoch))
            self._machine.apply(WIN)
            self.won_epoch, self._epoch = self._me.config_epoch, 0
            text = f"configEpoch set to {self._me.config_epoch} after re-election"
            me = self._me.node_id
            self._outbox.emit(ClusterEvent("warning", text, "election-won", me, me, self._me.config_epoch))
            self._announcer.claim()
