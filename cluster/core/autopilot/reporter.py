"""Every member's side of the coordinator's polls: stores what they carry, and reports this node's state."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.autopilot.participant import Participant
from starling.cluster.core.coordination.timing import COORDINATOR_LEASE_MS
from starling.cluster.core.coordination.voters import Messenger, Witnesses
from starling.cluster.core.shared.member import SharedMember
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import Condition, Poll, Report
from starling.protocol.gossip.autopilot_state import ClusterConfig
from starling.protocol.values import component


@component
class Reporter:
    """`poll` is the latest poll of the current term. `drop_removed` takes removed members out of the view."""

    _env: parts.Environment
    _members: parts.Members
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _management: parts.Management
    _messenger: Messenger
    _witnesses: Witnesses
    _participant: Participant
    _shared: SharedMember
    _drop_removed: Callable[[], None]

    def __post_init__(self) -> None:
        self._settings = self._env.settings
        self.poll: Poll | None = None
        self._heard_ms = 0
        self._reported: Condition | None = None

    @property
    def coordinator_id(self) -> str:
        """The id of the coordinator, or "" if it has gone silent, has failed or has lost its slots."""
        members = self._members
        poll = self.poll
        if poll is None or self._env.now_ms >= self.expires_ms or members.primary_index(poll.sender) is None:
            return ""
        return "" if poll.sender in members.failed_primaries else poll.sender

    @property
    def expires_ms(self) -> int:
        """The time at which the coordinator counts as gone unless it polls again."""
        return self._heard_ms + COORDINATOR_LEASE_MS

    @property
    def is_migrating(self) -> bool:
        """Whether this node has an open slot, or takes part in an atomic migration."""
        slot_map = self._slot_map
        has_open_slots = slot_map.own_migrations or slot_map.migrating or slot_map.importing
        return bool(has_open_slots) or self._participant.status.is_migrating

    @property
    def is_importing(self) -> bool:
        """Whether this primary is the target of an unfinished `starling import`."""
        return bool(self._slot_map.replicated.import_stage and self._members.me.owned)

    def receive(self, poll: Poll) -> None:
        saved, latest = self._management.saved, self.poll
        if poll.config is not None:
            self.apply(poll.config)
        if poll.spread.term <= poll.term:
            self._management.adopt_spread(poll.spread)
        if poll.term < saved.term:
            self._report(poll)  # Our reply has the newer term, which makes the sender resign.
            return
        is_overtaken = latest is not None and (poll.term, poll.sent_ms) < (latest.term, latest.sent_ms)
        if is_overtaken and self._env.now_ms < self.expires_ms:  # A bogus time must not block polls for good.
            return
        self.poll, self._heard_ms = poll, self._env.now_ms
        self._management.inherit(poll.term, poll.record, durable=poll.record is not None)
        self._participant.polled(poll)
        self._shared.transfer.polled(poll)
        self._report(poll)

    def apply(self, config: ClusterConfig) -> None:
        """Puts agreed settings into effect, unless this node already has newer ones."""
        if config.revision > self._management.config.revision:
            self._management.apply_config(config)
            self._drop_removed()

    def forget_poll(self) -> None:
        self.poll = None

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
        report = Report(*header, poll.sent_ms, poll.number, self._env.now_ms, witness, condition, usage)
        self._messenger.send(poll.sender, report)

    def _condition(self) -> Condition:
        settings = self._settings
        saved, participant = self._management.saved, self._participant
        return Condition(
            stored_term=saved.record.term,
            stored_number=saved.record.number,
            revision=saved.config.revision,
            claim_version=self._members.me.claim_version,
            shape=settings.shape,
            zone=settings.zone,
            balance=settings.balance,
            ordinal=settings.ordinal + 1,
            busy_with=self._busy_with(),
            attached_step=saved.attached_step,
            in_sync=participant.in_sync(),
            is_migrating=self.is_migrating or (self.is_importing and bool(self._management.spread)),
            step=participant.result,
            shared=self._shared.store.status,
            databases=settings.databases,
        )

    def _busy_with(self) -> str:
        status = self._participant.status
        if status.is_stopping:
            return "shut down"
        if self._local_copy.is_comparing_data:
            return "compare its data with its replicas after a restart; see its log"
        return "delete its data" if self._management.saved.is_released and status.usage.keys else ""
