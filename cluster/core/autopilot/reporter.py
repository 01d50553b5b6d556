"""Every member's side of the coordinator's polls: stores what they carry, and reports this node's state."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.autopilot.participant import Participant
from starling.cluster.core.coordination.timing import COORDINATOR_LEASE_MS
from starling.cluster.core.coordination.voters import Messenger, Witnesses
from starling.cluster.core.failover.sync_records import is_obsolete
from starling.cluster.core.shared.member import SharedMember
from starling.cluster.core.state.state import State
from starling.protocol.gossip.autopilot_messages import Condition, Poll, Report
from starling.protocol.gossip.autopilot_state import ClusterConfig


class Reporter:
    """`poll` is the latest poll of the current term. `drop_removed` takes removed members out of the view."""

    def __init__(
        self,
        state: State,
        messenger: Messenger,
        witnesses: Witnesses,
        participant: Participant,
        shared: SharedMember,
        drop_removed: Callable[[], None],
    ) -> None:
        self._state = state
        self._messenger = messenger
        self._witnesses = witnesses
        self._participant = participant
        self._shared = shared
        self._drop_removed = drop_removed
        self.poll: Poll | None = None
        self._heard_ms = 0
        self._reported: Condition | None = None

    @property
    def coordinator_id(self) -> str:
        """The id of the coordinator, or "" if it has gone silent, has failed or has lost its slots."""
        state, poll = self._state, self.poll
        if poll is None or state.now_ms >= self.expires_ms or state.primary_index(poll.sender) is None:
            return ""
        return "" if poll.sender in state.failed_primaries else poll.sender

    @property
    def expires_ms(self) -> int:
        """The time at which the coordinator counts as gone unless it polls again."""
        return self._heard_ms + COORDINATOR_LEASE_MS

    def receive(self, poll: Poll) -> None:
        state, saved, latest = self._state, self._state.autopilot_saved, self.poll
        if poll.config is not None:
            self.apply(poll.config)
        if poll.term < saved.term:
            self._report(poll)  # Our term makes the sender resign.
            return
        is_overtaken = latest is not None and (poll.term, poll.sent_ms) < (latest.term, latest.sent_ms)
        if is_overtaken and state.now_ms < self.expires_ms:  # A bogus time must not block polls for good.
            return
        self.poll, self._heard_ms = poll, state.now_ms
        if saved.inherit(poll.term, poll.record):
            state.save(durable=poll.record is not None)
        self._participant.polled(poll)
        self._shared.transfer.polled(poll)
        self._report(poll)

    def apply(self, config: ClusterConfig) -> None:
        """Puts agreed settings into effect, unless newer ones are."""
        state = self._state
        if config.revision <= state.config.revision:
            return
        state.autopilot_saved.config = config
        state.cluster_id = state.cluster_id or config.cluster_id
        state.removed = frozenset(config.removed)
        for node_id in state.removed.intersection(state.sync_records):
            if is_obsolete(state, state.sync_records[node_id]):
                del state.sync_records[node_id]
        self._drop_removed()
        state.save(now=True)

    def report_change(self) -> None:
        """Reports at once if this node's condition has changed, so that the next step need not wait for a
        poll.
        """
        if self.poll is not None and self.coordinator_id and self._condition() != self._reported:
            self._report(self.poll)

    def _report(self, poll: Poll) -> None:
        if self._shared.store.is_saving:
            return  # Another report follows at once, and would be overwritten if this one arrived later.
        condition, usage = self._condition(), self._participant.status.usage
        if poll is self.poll:
            self._reported = condition
        header, witness = self._messenger.header(), self._witnesses.witness()
        report = Report(*header, poll.sent_ms, poll.number, self._state.now_ms, witness, condition, usage)
        self._messenger.send(poll.sender, report)

    def _condition(self) -> Condition:
        state, saved, participant = self._state, self._state.autopilot_saved, self._participant
        has_open_slots = bool(state.own_migrations or state.migrating or state.importing)
        return Condition(
            stored_term=saved.record.term,
            stored_number=saved.record.number,
            revision=saved.config.revision,
            claim_version=state.me.claim_version,
            shape=state.settings.shape,
            zone=state.settings.zone,
            balance=state.settings.balance,
            ordinal=state.settings.ordinal + 1,
            busy_with=self._busy_with(),
            attached_step=saved.attached_step,
            in_sync=participant.in_sync(),
            is_migrating=has_open_slots or participant.status.is_migrating,
            step=participant.result,
            shared=self._shared.store.status,
        )

    def _busy_with(self) -> str:
        status = self._participant.status
        if status.is_stopping:
            return "shut down"
        if self._state.is_comparing_data:
            return "compare its data with its replicas after a restart; see its log"
        return "delete its data" if self._state.autopilot_saved.is_released and status.usage.keys else ""
