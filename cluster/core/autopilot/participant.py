"""A member's side of a step.

The coordinator's view may be outdated, and there may be two coordinators for a moment. A participant
therefore checks for itself that its part is safe, and does it by the same means as an administrator's command
would.
"""

from __future__ import annotations

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.coordination.timing import COORDINATOR_LEASE_MS
from starling.cluster.core.data.autopilot_io import CancelMove, DeleteData, MoveEnded, MoveSlots, NodeStatus
from starling.cluster.core.failover.elections.manual_status import ManualFailoverStatus
from starling.cluster.core.failover.handover.manual import ManualFailover
from starling.cluster.core.failover.write_acks.in_sync import InSyncSets
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.peers import Peer, make_node_id
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import Outcome, Poll, Request, StepCommand, StepResult
from starling.protocol.gossip.autopilot_state import Step, StepKind
from starling.protocol.values import component

CANCELLED = "it was cancelled"


@component
class Participant:
    """Runs or approves one step at a time. `result` says how far it has come."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _management: parts.Management
    _roles: Roles
    _manual: ManualFailover
    _manual_status: ManualFailoverStatus
    _in_sync: InSyncSets

    def __post_init__(self) -> None:
        self._me = self._members.me
        self.status = NodeStatus()
        self._result = StepResult()
        self._step: Step | None = None
        """The step that is running here, or whose approval still stands."""
        self._is_cancelled = False

    @property
    def result(self) -> StepResult:
        number = self._management.saved.last_step
        if self._result.number != number:
            self._result = StepResult(number, Outcome.FAILED, "the node has restarted")
        return self._result

    @property
    def has_step(self) -> bool:
        return self._step is not None

    @property
    def leaving_replica(self) -> str:
        """The id of the replica that this primary has been asked to do without, or ""."""
        step = self._step
        return step.node_id if step is not None and step.node_id != self._me.node_id else ""

    def inputs(self) -> tuple[object, ...]:
        """Returns a cheap value that changes whenever the results of this class may have."""
        return self._result, self.status, self._in_sync.agreed

    def in_sync(self) -> tuple[str, ...]:
        """Returns the ids of the replicas that have all of this primary's data and could replace it."""
        me = self._me
        needs_agreement = self._env.settings.write_acks and self._slot_map.can_be_failed_over()
        return tuple(
            peer.node_id
            for peer in map(self._members.get, self.status.synced_replicas)
            if peer is not None and peer.primary_id == me.node_id and not (peer.failing or peer.is_loading)
            if not needs_agreement or peer.node_id in (self._in_sync.agreed or ())
        )

    # Inputs

    def receive(self, command: StepCommand) -> None:
        saved, step = self._management.saved, command.step
        if command.term < saved.term:
            return
        if step.number <= saved.last_step:
            if command.request is Request.CANCEL and step.number == saved.last_step:
                self._cancel()
            return
        # The coordinator may give up on a silent node. A command that was delayed, or that waited while this
        # node was suspended, may belong to a step that has been closed since.
        if (
            command.request is not Request.CANCEL
            and not 0 <= self._env.now_ms - command.clock_ms <= COORDINATOR_LEASE_MS
        ):
            return
        self._cancel()
        self._management.start_step(step.number)
        self._step, self._is_cancelled = step, False
        self._result = StepResult(step.number, Outcome.RUNNING)
        try:
            self._start(step, command.request)
        except CommandRefused as refusal:
            self._end(str(refusal).removeprefix("ERR "))

    def status_reported(self, status: NodeStatus) -> None:
        self.status = status

    def polled(self, poll: Poll) -> None:
        """Stops a step that the coordinator has closed."""
        step, open_step = self._step, poll.progress.step
        if (
            step is not None
            and poll.number > step.number
            and (open_step is None or open_step.number != step.number)
        ):
            self._cancel()

    def move_ended(self, command: MoveEnded) -> None:
        if self._step is not None and self._step.number == command.number:
            self._end(command.error)

    def update(self) -> None:
        """Notices the end of a step. Called after every input."""
        management, me, slot_map = self._management, self._me, self._slot_map
        saved, step = management.saved, self._step
        if saved.is_released and (me.is_replica or slot_map.importing or slot_map.can_be_failed_over()):
            management.set_released(is_released=False)
        if step is None:
            return
        if self.leaving_replica:
            self._check_approval(step)
        elif step.kind is StepKind.FAILOVER and not self._manual_status.is_pending:
            self._end("the failover did not succeed" if me.is_replica else "")

    def reset(self) -> None:
        self._cancel()
        self._step = None

    def _end(self, error: str) -> None:
        self._result = StepResult(self._result.number, Outcome.FAILED if error else Outcome.DONE, error)
        self._step = None

    def _cancel(self) -> None:
        """Stops the current step if that is possible. A failover runs on, and ends within seconds."""
        step = self._step
        if step is None or self._is_cancelled:
            return
        self._is_cancelled = True
        if self.leaving_replica:
            self._end(CANCELLED)
        elif step.kind is StepKind.MOVE:
            self._outbox.emit(CancelMove(step.number))

    # The kinds of step

    def _start(self, step: Step, request: Request) -> None:
        if request is Request.CANCEL:
            raise CommandRefused(CANCELLED)
        if self._me.node_id != (step.peer_id if request is Request.APPROVE else step.node_id):
            raise CommandRefused("the step is for another node")
        if request is Request.APPROVE:
            return
        if self.status.is_stopping:
            raise CommandRefused("the node is shutting down")
        match step.kind:
            case StepKind.ATTACH:
                self._attach(step)
            case StepKind.RELEASE:
                self._release(step, is_approved=request is Request.RUN_APPROVED)
            case StepKind.FAILOVER:
                self._require_replica_of(step.peer_id)
                if self._me.health.is_sick:
                    raise CommandRefused(f"the node is sick ({self._me.health.label})")
                if self._me.indexes.is_behind((self._members.my_primary() or self._me).indexes):
                    raise CommandRefused("the node is building its search indexes")
                self._manual.start("")
            case StepKind.MOVE:
                self._primary(step.peer_id)
                self._outbox.emit(MoveSlots(step))
            case StepKind.REMOVE:
                raise CommandRefused("the node is alive")

    def _primary(self, node_id: str) -> Peer:
        peer = self._members.get(node_id)
        if peer is None or peer.is_replica or peer.failed:
            raise CommandRefused("the other node is not a working primary")
        return peer

    def _require_replica_of(self, primary_id: str) -> None:
        me = self._me
        if not me.is_replica or primary_id not in ("", me.primary_id):
            raise CommandRefused("the node's role has changed")

    def _attach(self, step: Step) -> None:
        slot_map = self._slot_map
        me = self._me
        primary = self._primary(step.peer_id)
        shard = self._members.my_primary() or me
        if shard is primary and primary.owned:
            # The coordinator saw the middle of a failover, after which this node found its new primary
            # itself.
            self._end("")
            return
        if shard.owned or me.claims or slot_map.importing or slot_map.migrations or slot_map.replicated_marks:
            raise CommandRefused("the node is not a spare")
        if primary.owned and self._members.same_shard(me, primary):
            # This node has missed a failover of its shard.
            self._roles.replicate_successor(primary)
        elif self.status.usage.keys:
            raise CommandRefused("the node has keys")
        else:
            self._management.attached(step.number)
            self._roles.replicate(primary)
        self._end("")

    def _release(self, step: Step, *, is_approved: bool) -> None:
        slot_map = self._slot_map
        primary = self._members.my_primary()
        self._require_replica_of(step.peer_id)
        if primary is not None and primary.owned and (primary.failing or not is_approved):
            raise CommandRefused("its shard may need its data")
        if slot_map.replicated_migrations or slot_map.replicated_marks or self._manual_status.is_pending:
            raise CommandRefused("its shard is in a slot migration or a failover")
        self._management.set_released(is_released=True)
        # A new shard id keeps other nodes from taking this node for its primary's successor.
        self._roles.become_spare(make_node_id(self._env.rng))
        self._outbox.emit(DeleteData(primary is None or not (primary.owned or primary.is_replica)))
        self._end("")

    def _check_approval(self, step: Step) -> None:
        """Approves the loss of a member once enough other replicas are in sync and, with cluster-write-acks,
        the member has left the in-sync set. The approval is withdrawn if one of the others falls behind.

        The member must also have lost its vote, since it is about to be stopped.
        """
        others = sum(each != step.node_id for each in self.in_sync())
        listed = *(self._in_sync.agreed or ()), *(self._in_sync.proposed or ())
        if not self._me.owned or self._local_copy.is_comparing_data:
            self._end("the primary has changed")
        elif others < max(self._management.config.shape.replicas, self._env.settings.required_replicas):
            self._end("too few other replicas are in sync")
        elif step.kind is StepKind.REMOVE and step.node_id in self.status.synced_replicas:
            self._end("the node is alive")
        elif step.node_id not in listed and self._voters.has_left(step.node_id):
            self._result = StepResult(step.number, Outcome.DONE)
