"""The coordinator's side of the polls: replicates its record, and collects the members' reports."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from starling.cluster.core.coordination.timing import COORDINATOR_LEASE_MS, POLL_MS, REPEAT_MS
from starling.cluster.core.coordination.voters import Messenger, Witnesses
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import Poll, Report, SharedStatus
from starling.protocol.gossip.autopilot_state import NO_RECORD, NO_STAMP, Progress, Record, Stamp
from starling.protocol.spread import DatedSpread
from starling.protocol.values import component, mutable

BATCH = 64
BATCH_PERIOD_MS = 20
"""Polls go out in batches at this interval, so that the replies of a large cluster fit into the UDP buffer.
"""


@mutable
class _Contact:
    sent_ms: int | None = None
    sent_version: int = -1
    report: Report | None = None
    received_ms: int = 0
    expected_until_ms: int = 0


@component
class Polling:
    """Polls the members during one coordinator term. `record` is the latest proposal, and `agreed` the latest
    one that a majority of the voters has stored in this term. There is at most one proposal beyond `agreed`.
    """

    _env: parts.Environment
    _members: parts.Members
    _voters: parts.Voters
    _management: parts.Management
    _messenger: Messenger
    _witnesses: Witnesses
    _inherited: Record

    def __post_init__(self) -> None:
        self.term = self._management.saved.term
        self.agreed = NO_RECORD
        self._contacts: dict[str, _Contact] = {}
        self.progress = Progress(reason="the coordinator has just been elected", step=self._inherited.step)
        self._shared = self._staged = NO_STAMP
        self._version = 0
        """Counts the changes that members must hear of before their next regular poll."""
        self._confirmed_ms = self._env.now_ms
        # After CLUSTER FAILOVER TAKEOVER, the voters may lack the latest record. The members still have its
        # settings, and would ignore any revision or step number that they have already seen.
        self.highest_revision = self._highest_step = 0
        config = max(self._inherited.config, self._management.config, key=lambda each: each.revision)
        # Dating it anew overrules a value that only a lost record had.
        known = max(self._management.dated_spread, self._inherited.spread, key=lambda each: each.version)
        spread = DatedSpread(self.term, 0, known.spread)
        # The inherited record may not have reached a majority, so it is written again in this term.
        self._store(replace(self._inherited, term=self.term, config=config, spread=spread))

    # The record

    def propose(self, record: Record) -> None:
        """Proposes the next record, which gets the next number. So do a new step and a new spread."""
        assert self.is_agreed
        number, step = max(self.record.number, self._highest_step) + 1, record.step
        if step is not None and not step.number:
            step = replace(step, number=number)
        spread = self.record.spread
        if record.spread.spread != spread.spread:
            spread = DatedSpread(self.term, number, record.spread.spread)
        self._store(replace(record, number=number, step=step, spread=spread))

    def _store(self, record: Record) -> None:
        self.record = record
        self._management.store_record(record)
        self._version += 1

    @property
    def is_agreed(self) -> bool:
        return self.agreed is self.record

    @property
    def next_revision(self) -> int:
        return max(self.record.config.revision, self.highest_revision) + 1

    def check_agreement(self) -> bool:
        """Returns True once for each proposal, when a majority has stored it."""
        if self.is_agreed or not self.is_on_majority():
            return False
        self._version += (self.agreed.config, self.agreed.spread) != (self.record.config, self.record.spread)
        self.agreed = self.record
        return True

    def is_on_majority(self) -> bool:
        stored = {
            report.sender: report.witness
            for report in self.voter_reports()
            if (report.condition.stored_term, report.condition.stored_number) == self.record.version
        }
        return self._witnesses.is_majority(stored)

    def has_coordinator_lease(self) -> bool:
        """Returns whether a majority has answered a poll that was sent within the last COORDINATOR_LEASE_MS.
        No other coordinator can have been elected before that poll.
        """
        since_ms = self._env.now_ms - COORDINATOR_LEASE_MS
        recent = {each.sender: each.witness for each in self.voter_reports() if each.poll_ms > since_ms}
        if not self._witnesses.is_majority(recent):
            return False
        self._confirmed_ms = self._env.now_ms
        return True

    @property
    def has_lost_majority(self) -> bool:
        return self._env.now_ms - self._confirmed_ms > COORDINATOR_LEASE_MS

    # Reports

    def receive(self, report: Report) -> bool:
        """Stores a report of this term. Returns whether it says more than that the member is still there."""
        contact = self._contacts.get(report.sender)
        if contact is None or report.term != self.term or report.poll_ms > self._env.now_ms:
            return False
        before = contact.report
        if before is not None and (report.poll_ms, report.clock_ms) < (before.poll_ms, before.clock_ms):
            return False
        contact.report, contact.received_ms = report, self._env.now_ms
        self.highest_revision = max(self.highest_revision, report.condition.revision)
        self._highest_step = max(self._highest_step, report.condition.step.number)
        return before is None or (
            (before.number, before.witness, before.condition)
            != (report.number, report.witness, report.condition)
        )

    def last_report(self, node_id: str) -> Report | None:
        """Returns a member's latest report, however old it is."""
        contact = self._contacts.get(node_id)
        return contact.report if contact is not None else None

    def recent_report(self, node_id: str) -> Report | None:
        contact = self._contacts.get(node_id)
        is_recent = contact is not None and self._env.now_ms - contact.received_ms <= COORDINATOR_LEASE_MS
        return contact.report if contact is not None and is_recent else None

    def expect(self, node_id: str) -> _Contact:
        """Notes that a member is new or has just returned, so that it should report soon."""
        contact = self._contacts.setdefault(node_id, _Contact())
        contact.expected_until_ms = self._env.now_ms + COORDINATOR_LEASE_MS
        return contact

    def expects_report(self, node_id: str) -> bool:
        contact = self._contacts.get(node_id)
        if (
            contact is not None
            and self._env.now_ms < contact.expected_until_ms
            and not self.recent_report(node_id)
        ):
            return True
        return node_id not in self._members.failing and (
            contact is None or self.recent_report(node_id) is not None
        )

    def has_spread(self, revision: int) -> bool:
        """Returns whether all members that seem reachable have reported this revision of the settings."""
        reports = map(self.last_report, filter(self.expects_report, self._members.ids))
        return all(each is not None and each.condition.revision >= revision for each in reports)

    def voter_reports(self) -> Iterator[Report]:
        return filter(None, map(self.recent_report, self._voters.ids))

    # Polls

    def publish(self, progress: Progress) -> None:
        """Sets the summary that polls carry. A mere change of its texts waits for the regular polls."""
        before, self.progress = self.progress, progress
        self._version += replace(before, reason=progress.reason, warnings=progress.warnings) != progress

    def announce_shared(self, agreed: Stamp, staged: Stamp) -> None:
        """Sets the versions of the shared state that members should fetch from this node."""
        self._version += (agreed, staged) != (self._shared, self._staged)
        self._shared, self._staged = agreed, staged

    def send_polls(self) -> int:
        """Polls the members that are due, and returns when the next one is."""
        if len(self._contacts) > len(self._members.ids):
            self._contacts = {key: each for key, each in self._contacts.items() if key in self._members.peers}
        due = []
        for node_id in self._members.ids:
            if node_id not in self._members.failing or not self._members.failing[node_id].failed:
                contact = self._contacts.get(node_id) or self.expect(node_id)
                due.append((self._due_ms(node_id, contact), contact.sent_ms or 0, node_id))
        overdue = sorted((sent_ms, node_id) for due_ms, sent_ms, node_id in due if due_ms <= self._env.now_ms)
        for _, node_id in overdue[:BATCH]:
            self._poll(node_id, self._contacts[node_id])
        if len(overdue) > BATCH:
            return self._env.now_ms + BATCH_PERIOD_MS
        later = [due_ms for due_ms, _, _ in due if due_ms > self._env.now_ms]
        return min([*later, *(self._due_ms(node_id, self._contacts[node_id]) for _, node_id in overdue)])

    def _due_ms(self, node_id: str, contact: _Contact) -> int:
        if contact.sent_ms is None or contact.sent_version != self._version:
            return self._env.now_ms
        report = contact.report
        is_behind = (
            report is None
            or report.number != self.record.number
            or report.condition.revision < self.agreed.config.revision
            or self._lacks_record(node_id, report)
            or self._lacks_shared(report.condition.shared)
        )
        return contact.sent_ms + (REPEAT_MS if is_behind else POLL_MS)

    def _lacks_shared(self, status: SharedStatus) -> bool:
        is_current = self._shared == NO_STAMP or (status.agreed >= self._shared and status.is_applied)
        return not (is_current and self._staged in (NO_STAMP, status.staged))

    def _lacks_record(self, node_id: str, report: Report | None) -> bool:
        if node_id not in self._voters:
            return False
        return (
            report is None
            or (report.condition.stored_term, report.condition.stored_number) < self.record.version
        )

    def _poll(self, node_id: str, contact: _Contact) -> None:
        report, config = contact.report, self.agreed.config
        contact.sent_ms, contact.sent_version = self._env.now_ms, self._version
        has_config = (report.condition.revision if report is not None else 0) >= config.revision
        record = self.record if self._lacks_record(node_id, report) else None
        header, number = self._messenger.header(), self.record.number
        news = None if has_config else config
        poll = Poll(
            *header,
            contact.sent_ms,
            number,
            self.progress,
            record,
            news,
            self._shared,
            self._staged,
            self.agreed.spread,
        )
        self._messenger.send(node_id, poll)
