"""Connects the autopilot to the cluster state machine, and answers questions about it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from typing import Protocol, TypeVar

from starling.cluster.core.autopilot.changes import ChangeForwarder
from starling.cluster.core.autopilot.coordinator import Coordinator
from starling.cluster.core.autopilot.counters import CounterLimit
from starling.cluster.core.autopilot.election import CoordinatorElection
from starling.cluster.core.autopilot.log import CoordinatorLog
from starling.cluster.core.autopilot.participant import Participant
from starling.cluster.core.autopilot.reporter import Reporter
from starling.cluster.core.autopilot.snapshot import Member
from starling.cluster.core.coordination.voters import Messenger, Witnesses
from starling.cluster.core.data.autopilot_io import AutopilotCommand, ChangeConfig, MoveEnded, NodeStatus
from starling.cluster.core.data.saved_autopilot import SavedAutopilot
from starling.cluster.core.failover.voter_lists.wanted import WantedVoters
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.shared.member import SharedMember
from starling.cluster.core.state import parts
from starling.protocol.gossip import autopilot_messages as bus
from starling.protocol.gossip.autopilot_state import NO_RECORD, Activity, Progress, Record, StepKind
from starling.protocol.gossip.messages import Vote
from starling.protocol.gossip.shared_messages import EditRequest, StampRequest
from starling.protocol.gossip.voter_messages import VoterState
from starling.protocol.spread import HOME_SLOT
from starling.protocol.values import component

_FromVoter = TypeVar("_FromVoter", Vote, VoterState)


class DiscoveryStatus(Protocol):
    """What keeps this node from being in a cluster (discovery/)."""

    @property
    def reason(self) -> str: ...

    @property
    def warnings(self) -> tuple[str, ...]: ...


@component
class Autopilot:
    """One node's part in a self-managing cluster: member and participant, and at times voter or coordinator.

    `drop_removed` takes removed members out of the view.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _management: parts.Management
    _records: SyncRecords
    _participant: Participant
    _drop_removed: Callable[[], None]
    _discovery: DiscoveryStatus
    _wanted_voters: WantedVoters

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._messenger = Messenger(self._outbox, self._members, self._management)
        self._witnesses = Witnesses(self._members, self._voters, self._records)
        self.shared = SharedMember(
            self._env, self._outbox, self._members, self._voters, self._management, self._messenger,
            self._witnesses,
        )  # fmt: skip
        self._reporter = Reporter(
            self._env, self._members, self._slot_map, self._local_copy, self._management, self._messenger,
            self._witnesses, self._participant, self.shared, self._drop_removed,
        )  # fmt: skip
        self._election = CoordinatorElection(
            self._env, self._outbox, self._members, self._voters, self._management, self._messenger,
            self._witnesses, self._reporter,
        )  # fmt: skip
        self._changes = ChangeForwarder(
            self._env, self._outbox, self._management, self._messenger, self._reporter
        )
        self._log = CoordinatorLog(self._env, self._outbox, self._members)
        self._limit = CounterLimit(self._management)
        self._coordinator: Coordinator | None = None
        self._seen_view = (0, 0)
        self._seen_own: tuple[object, ...] = ()

    # Inputs

    def restore(self, saved: SavedAutopilot) -> None:
        self._management.restore_autopilot(saved)
        self._election.restarted()
        self.shared.catch_up.begin(is_new=not self._management.cluster_id)

    def reset(self) -> None:
        """Forgets the cluster, for CLUSTER RESET."""
        self._participant.reset()
        self._election.stop()
        self._coordinator = None
        self._reporter.forget_poll()
        self._messenger.drop_local()
        self.restore(SavedAutopilot())
        self.shared.reset()

    def execute(self, command: AutopilotCommand) -> None:
        match command:
            case NodeStatus():
                self._participant.status_reported(command)
            case MoveEnded():
                self._participant.move_ended(command)
            case ChangeConfig():
                self._changes.request(command)

    def receive(self, message: bus.AutopilotMessage) -> None:
        saved, coordinator = self._management.saved, self._coordinator
        if self._management.is_founding or not self._limit.admits(message):
            return
        match message:
            case bus.Poll():
                self._reporter.receive(message)
            case bus.StepCommand():
                self._participant.receive(message)
            case bus.TermRequest():
                self._election.receive_request(message)
            case bus.TermReply():
                self._election.receive_reply(message)
            case bus.ChangeReply():
                self._changes.receive(message)
            case bus.Report() if message.term > saved.term:
                self._management.see_term(message.term)
            case bus.Report() if coordinator is not None:
                coordinator.receive_report(message)
            case bus.ChangeRequest() if coordinator is not None:
                coordinator.receive_request(message)
            case EditRequest() if coordinator is not None:
                coordinator.receive_edits(message)
            case _:
                if coordinator is not None and isinstance(message, StampRequest):
                    coordinator.polling.expect(message.sender)
                self.shared.receive(message)
        if coordinator is not None and coordinator.polling.term != saved.term:
            self._resign("another term has begun")

    def screened(self, vote: _FromVoter) -> _FromVoter:
        """Returns a voter's message, without its coordinator term and record if those are bogus. The rest of
        the message, such as a vote, still counts.
        """
        if self._limit.admits(vote):
            return vote
        return replace(vote, coordinator_term=0, coordinator_record=None)

    def update(self) -> None:
        """Does whatever is due. Called after every message, command and timer."""
        management = self._management
        local, edits = self._messenger.local, self.shared.forwarder
        if not (management.saved.term or management.is_managed or self._changes.pending or edits.pending):
            return
        while True:
            self._participant.update()
            self._changes.update()
            if edits.pending:
                edits.update(self._reporter.coordinator_id)
            self._notice_changes()
            self._coordinate()
            if not local:
                return
            while local:
                self.receive(self._messenger.next_local())

    def deadline_ms(self) -> int | None:
        if self._coordinator is not None:
            due_ms: int | None = self._coordinator.due_ms
        elif self._may_coordinate() and self._reporter.coordinator_id:
            due_ms = self._reporter.expires_ms
        else:
            due_ms = self._election.due_ms if self._management.is_managed else None
        change_ms = self._changes.deadline_ms()
        return change_ms if due_ms is None or (change_ms is not None and change_ms < due_ms) else due_ms

    def _notice_changes(self) -> None:
        """Reports and decides without waiting for a timer. Most inputs change nothing, and cost one check."""
        view = self._members.view_hash, self._members.changes
        if view != self._seen_view and self._coordinator is not None:
            self._coordinator.wake()
        own = self._slot_map.migrations_version, self._participant.inputs(), self.shared.store.status
        if (view, own) != (self._seen_view, self._seen_own):
            self._seen_view, self._seen_own = view, own
            self._reporter.report_change()

    def _may_coordinate(self) -> bool:
        if (
            not self._me.owned
            or not self._management.is_managed
            or self._management.is_founding
            or self._local_copy.is_comparing_data
        ):
            return False
        return self._voters.can_reach_majority()

    def _coordinate(self) -> None:
        coordinator = self._coordinator
        if coordinator is None:
            if not self._may_coordinate() or self._reporter.coordinator_id:
                self._election.stop()
                return
            record = self._election.campaign()
            if record is None:
                return
            coordinator = Coordinator(
                self._env, self._outbox, self._members, self._voters, self._management, self._messenger,
                self._witnesses, self._reporter, self._log, self.shared, record,
            )  # fmt: skip
            self._coordinator = coordinator
        if not self._me.owned or coordinator.polling.term != self._management.saved.term:
            self._resign("its role has changed")
        elif self._env.now_ms >= coordinator.due_ms:
            coordinator.run()
            if coordinator.polling.has_lost_majority or not self._voters.can_reach_majority():
                self._resign(f"a majority of the {self._voters.noun} does not answer")
            elif not coordinator.is_needed:
                self._resign("the autopilot is off")

    def _resign(self, reason: str) -> None:
        self._outbox.trace("notice", f"This node is no longer the coordinator: {reason}")
        self._coordinator = None
        self._messenger.drop_local()
        if self._reporter.poll is not None and self._reporter.poll.sender == self._me.node_id:
            self._reporter.forget_poll()

    # Queries

    @property
    def state(self) -> str:
        """One of off, founding, no-coordinator, stable, working, waiting and paused."""
        if self._management.is_founding or self._discovery.reason:
            return "founding"
        if not self._management.is_managed:
            return "off"
        progress = self.progress
        if progress is None:
            return "no-coordinator"
        # Without its last voter, a small cluster may not survive a failure yet.
        lacks_voter = progress.activity is Activity.STABLE and self._wanted_voters.is_short()
        return "working" if lacks_voter else progress.activity.name.lower()

    @property
    def reason(self) -> str:
        """What the node or the cluster waits for, or ""."""
        management = self._management
        if (reason := self._discovery.reason) or management.is_founding or not management.is_managed:
            return reason
        if (progress := self.progress) is not None:
            return progress.reason
        if not self._members.primary_ids:
            return "no node has slots"
        if not self._voters.can_reach_majority():
            return f"a majority of the {self._voters.noun} is not reachable"
        return f"the {self._voters.noun} are electing a coordinator"

    @property
    def warnings(self) -> tuple[str, ...]:
        progress = self.progress
        own = *self._discovery.warnings, *filter(None, [self._wanted_voters.warning])
        return (*own, *(progress.warnings if progress is not None else ()))

    @property
    def coordinator_id(self) -> str:
        """The id of the current coordinator, or "" if this node knows of none."""
        return self._me.node_id if self.is_coordinator else self._reporter.coordinator_id

    @property
    def is_forwarding_change(self) -> bool:
        """Whether an administrator's change awaits the coordinator's answer. Its client may be gone."""
        return bool(self._changes.pending)

    @property
    def is_coordinator(self) -> bool:
        return self._coordinator is not None

    @property
    def term(self) -> int:
        return self._management.saved.term

    @property
    def record(self) -> Record:
        """The newest record that this node has stored as a voter."""
        return self._management.saved.record

    @property
    def agreed_record(self) -> Record:
        """The newest record that this node, as the coordinator, knows to be agreed, or NO_RECORD."""
        return self._coordinator.polling.agreed if self._coordinator is not None else NO_RECORD

    @property
    def progress(self) -> Progress | None:
        """The current coordinator's latest summary, or None without a coordinator."""
        poll = self._reporter.poll
        return poll.progress if poll is not None and self._reporter.coordinator_id else None

    def members(self) -> tuple[Member, ...]:
        """Returns what the coordinator knows about all members. On other nodes the result is empty."""
        return self._coordinator.observer.members() if self._coordinator is not None else ()

    @property
    def steps_done(self) -> Counter[StepKind]:
        return self._log.done

    @property
    def steps_failed(self) -> Counter[StepKind]:
        return self._log.failed

    @property
    def has_step(self) -> bool:
        return self._participant.has_step

    @property
    def leaving_replica(self) -> str:
        """The id of the replica that this primary must keep out of its in-sync set, or ""."""
        return self._participant.leaving_replica

    @property
    def leaving_id(self) -> str:
        """The id of the member that must lose its vote before it is released or removed, or "". For another
        shard's member, that primary's approval waits for our list.
        """
        progress = self.progress
        step = progress.step if progress is not None else None
        if step is None or step.peer_id in ("", self._me.node_id):
            return self.leaving_replica
        return step.node_id if step.kind in (StepKind.RELEASE, StepKind.REMOVE) else ""

    @property
    def is_needed_as_voter(self) -> bool:
        """Whether this node is about to become a voting member: it is a replica of the home shard, it was
        started in place of a voter, or a voter is missing.
        """
        me = self._me
        voters = self._voters
        if not voters.include_replicas or voters.include_me or not self._may_be_attached():
            return False
        if not voters.keep_their_votes:
            return True  # This node has just joined, and does not know the voters.
        if me.is_replica or me.owned:
            return self._members.my_primary() is self._slot_map.owners[HOME_SLOT]
        machines = [each.machine for each in voters.peers]
        return me.machine in machines or len(machines) <= self._management.config.shape.replicas

    def _may_be_attached(self) -> bool:
        config = self._management.config
        return not (
            config.is_paused
            or self._me.node_id in config.drained
            or 0 < config.shape.nodes <= self._env.settings.ordinal
        )

    @property
    def is_needed_as_replica(self) -> bool:
        """Whether this node is a spare that the coordinator is about to attach to a shard: the shard has no
        working replica, or this node was started in place of one of its members.
        """
        members, management = self._members, self._management
        me, config = self._me, management.config
        if not management.is_managed or me.is_replica or me.owned or members.replica_index.of(me.node_id):
            return False
        if not config.shape.shards:
            return bool(management.cluster_id) and self.progress is None
        if not self._may_be_attached():
            return False
        former = [each for each in members.others if each.machine == me.machine and not each.failed]
        for primary in members.primaries:
            replicas = members.replicas_of(primary.node_id)
            if config.shape.replicas and all(each.failed for each in replicas):
                return True
            # More than one match means that the nodes merely announce a common hostname.
            if len(former) == 1 and primary.node_id in (former[0].node_id, former[0].primary_id):
                return True
        return False
