"""Elects the coordinator among the primaries that own slots, like the first phase of Paxos.

A candidate asks for a new *term*. A voter promises each term once, on disk, ignores lower terms from then on,
and returns the newest record that it has stored. Any majority includes a voter that has the last agreed
record, so the newest of the returned records loses nothing. Terms are independent of config epochs, and never
affect who owns a slot.
"""

from __future__ import annotations

from starling.cluster.core.autopilot.reporter import Reporter
from starling.cluster.core.coordination.timing import COORDINATOR_LEASE_MS, POLL_MS, REPEAT_MS
from starling.cluster.core.coordination.voters import Messenger, Witnesses
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import TermReply, TermRequest, Witness
from starling.protocol.gossip.autopilot_state import Record
from starling.protocol.values import component

RANK_DELAY_MS = 300
"""Primaries start their campaigns this far apart, in the order of their ids, so that they seldom compete."""
RANK_MAX = 10
CAMPAIGN_MS = 1000


@component
class CoordinatorElection:
    """Both the candidate's and the voter's side."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _management: parts.Management
    _messenger: Messenger
    _witnesses: Witnesses
    _reporter: Reporter

    def __post_init__(self) -> None:
        self._promised = (0, "")
        """The term that this node last promised, and to whom."""
        self._earliest_ms = 0
        self._highest_term = 0
        self._term = 0
        """The term that this node is asking for, or 0."""
        self._replies: dict[str, tuple[Witness, Record]] = {}
        self._ends_ms = 0
        self.due_ms: int | None = None

    def restarted(self) -> None:
        """Gives a coordinator time to poll this node before it campaigns."""
        self._earliest_ms = self._env.now_ms + POLL_MS

    # The candidate

    def stop(self) -> None:
        self._term, self.due_ms = 0, None

    def campaign(self) -> Record | None:
        """Asks for a term when this node's turn has come. Once it is elected, returns the newest record."""
        if self._term and (won := self._count()) is not None:
            return won
        if self._term and self._env.now_ms >= self._ends_ms:
            self.stop()
        if self.due_ms is None:
            self.due_ms = max(self._env.now_ms, self._earliest_ms) + self._delay_ms()
        if self._env.now_ms < self.due_ms:
            return None
        self.due_ms = self._env.now_ms + REPEAT_MS
        if not self._term:
            self._term = max(self._management.saved.term, self._highest_term) + 1
            self._replies.clear()
            self._ends_ms = self._env.now_ms + CAMPAIGN_MS + self._outbox.disk_allowance_ms
            self._earliest_ms = self._ends_ms + self._env.rng.randint(0, CAMPAIGN_MS)
        request = TermRequest(*self._outbox.header(), self._term)
        for node_id in self._voters.ids:
            if node_id != self._members.me.node_id:
                self._messenger.send(node_id, request)
        return self._count()

    def _delay_ms(self) -> int:
        failing_ahead = sum(node_id < self._members.me.node_id for node_id in self._members.failing_primaries)
        rank = (self._members.primary_index(self._members.me.node_id) or 0) - failing_ahead
        if rank <= RANK_MAX:
            return rank * RANK_DELAY_MS
        return RANK_MAX * RANK_DELAY_MS + self._env.rng.randint(0, rank * RANK_DELAY_MS)

    def receive_reply(self, reply: TermReply) -> None:
        if reply.record is None:
            self._highest_term = max(self._highest_term, reply.term)
        elif reply.term == self._term:
            self._replies[reply.sender] = reply.witness, reply.record

    def _count(self) -> Record | None:
        """Returns the newest record if the campaign is won. This node promises the term to itself last, so
        that a campaign which finds no support does not depose a working coordinator.
        """
        saved, term = self._management.saved, self._term
        answers = {node_id: witness for node_id, (witness, _) in self._replies.items()}
        if (
            term <= saved.term
            or self._env.now_ms >= self._ends_ms
            or not self._witnesses.is_majority(answers)
        ):
            return None
        self.stop()
        self._earliest_ms = 0
        self._management.promise_term(term)
        records = (saved.record, *(record for _, record in self._replies.values()))
        return max(records, key=lambda record: record.version)

    # The voter

    def receive_request(self, request: TermRequest) -> None:
        saved = self._management.saved
        # A primary that merely cannot hear the coordinator must not take its place.
        if not self._voters.include_me or self._reporter.coordinator_id not in ("", request.sender):
            return
        if request.term > saved.term:
            self._management.promise_term(request.term)
            self._promised = request.term, request.sender
            self.stop()
            self._earliest_ms = self._env.now_ms + COORDINATOR_LEASE_MS // 2
        is_promised = self._promised == (saved.term, request.sender) and request.term == saved.term
        record = saved.record if is_promised else None
        self._messenger.send(
            request.sender, TermReply(*self._messenger.header(), record, self._witnesses.witness())
        )
