"""The source's side of an atomic slot migration.

Until it commits, the source may give up at any time. Afterwards the target may be serving the slots without
the source's knowledge, so no timeout lets the source serve them again. It takes them back only if the target
shard says that it has no copy, or has left the cluster. A successor of the source inherits that promise.
"""

from __future__ import annotations

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.migration_records import ENDED, HANDED_OVER, UNRECORDED, Phase
from starling.cluster.core.failover.elections.manual_status import ManualFailoverStatus
from starling.cluster.core.migration.atomic.table import MigrationTable, Task
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import MigrationReport
from starling.protocol.gossip.slotset import without
from starling.protocol.values import component


@component
class Source:
    """Advances the migrations in which this primary gives slots away."""

    _env: parts.Environment
    _members: parts.Members
    _slot_map: parts.SlotMap
    _table: MigrationTable
    _slots: Slots
    _manual: ManualFailoverStatus

    def __post_init__(self) -> None:
        self._me = self._members.me

    def hold(self, task: Task, timeout_ms: int) -> None:
        if task.record.phase is Phase.COPYING:
            task.timeout_ms = self._env.now_ms + timeout_ms
            self._table.set_phase(task, Phase.HOLDING)

    def abort(self, task: Task, reason: str) -> None:
        if task.record.phase in HANDED_OVER:
            raise CommandRefused("ERR The slots are being handed over, so it is too late to cancel")
        if task.record.phase in UNRECORDED:
            self._table.remove(task)
            self._table.report_outcome(task, reason)

    def advance(self, task: Task) -> None:
        """Takes the next step that is possible. Called after every message, command and timer."""
        if task.record.phase in UNRECORDED:
            self._prepare(task)
        elif task.record.phase in HANDED_OVER:
            self._hand_over(task)

    def _prepare(self, task: Task) -> None:
        if reason := self._table.interruption(task) or self._obstacle(task):
            self.abort(task, reason)
        elif task.record.phase is Phase.HOLDING and task.report is MigrationReport.READY:
            task.timeout_ms = None
            self._slots.stop_defending(task.record.slots)
            self._table.set_phase(task, Phase.COMMITTED)

    def _obstacle(self, task: Task) -> str:
        if without(task.record.slots, self._me.owned):
            return "the source no longer owns the slots"
        if task.timeout_ms is not None and self._env.now_ms >= task.timeout_ms:
            return "the target was not ready in time"
        if task.record.phase is Phase.HOLDING and self._manual.is_pending:
            # Our replica takes over at the offset that we have sent it, so it could miss the commit.
            return "a manual failover of the source is in progress"
        return ""

    def _hand_over(self, task: Task) -> None:
        table = self._table
        slots = task.record.slots
        if task.record.phase is Phase.COMMITTED and not slots & (self._me.claims | self._slot_map.uncovered):
            table.set_phase(task, Phase.RELEASED)
        is_gone = table.is_peer_shard_gone(task)
        is_unowned = table.has_lasted(task, "no owner", bool(slots & self._slot_map.uncovered))
        # Once we have begun to take the slots back, no node of the target shard gets our permission again.
        if task.epoch_floor is None and not is_gone and task.report is not MigrationReport.NO_RECORD:
            table.send_status(task)
        elif slots & self._slot_map.uncovered and not is_unowned:
            return  # The claim of the slots' owner may be on its way.
        elif not slots & (self._me.owned | self._slot_map.uncovered):
            self._finish(task)
        elif table.may_take_slots(task):
            self._take_back(task, "the target shard is gone" if is_gone else "the target has lost its copy")

    def _take_back(self, task: Task, reason: str) -> None:
        """Serves the slots again. Our new config epoch beats any late claim of a replaced target."""
        slots = task.record.slots
        if unowned := slots & self._slot_map.uncovered:
            self._slots.claim(unowned)
        if without(slots, self._me.owned):
            self._table.set_phase(task, Phase.TRIMMING)
        else:
            self._table.remove(task)
        self._table.report_outcome(task, reason)

    def _finish(self, task: Task) -> None:
        """Ends a migration whose target has dropped its record, which it does once a majority of the
        primaries knows that it owns the slots. They would refuse to elect a replica of ours for those slots.
        """
        self._slot_map.add_departed(task.record.slots)
        self._table.set_phase(task, Phase.TRIMMING)
        self._table.report_outcome(task, "")
        is_busy = any(record.phase not in ENDED for record in self._slot_map.own_migrations.values())
        is_empty = not (self._me.claims or self._me.owned or self._slot_map.importing or is_busy)
        if is_empty and task.peer is not None and task.peer.owned:
            self._slots.follow_new_owner(task.peer)
