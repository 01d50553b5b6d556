"""Plays the server's part of a self-managing cluster in the core simulator, which has no keys.

It resolves seed names, reports which replicas are in sync, and runs the slot migrations of MOVE steps.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from itertools import count

from starling.cluster.core.admin_commands import AdminCommand, CommandRefused
from starling.cluster.core.data.autopilot_io import (
    CancelMove,
    ChangeAnswered,
    ChangeConfig,
    MoveEnded,
    MoveSlots,
    NodeStatus,
)
from starling.cluster.core.data.migration_commands import AbortMigration
from starling.cluster.core.effects import Effect, MigrationEnded, ResolveSeed, SetDataAside
from starling.cluster.core.server_reports import DataSetAside, SeedResolved
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_state import Change, Step
from starling.protocol.gossip.usage import Metric
from starling.tools.sim.cores.migrations import MigrationServers
from starling.tools.sim.cores.nodes import CoreNodes, SimNode

_PAUSED_POLL_MS = 50
_ANSWER_MS = 10_000


class AutopilotServers:
    def __init__(self, cluster: CoreNodes, migrations: MigrationServers) -> None:
        self._cluster, self._migrations = cluster, migrations
        self._request_ids = count(1)
        self._answers: dict[int, str] = {}
        self._moves: dict[SimNode, tuple[int, str]] = {}
        """The step number and the migration id of each node's running MOVE step."""

    def execute(self, node: SimNode, effect: Effect) -> None:
        """Carries out one of the autopilot's effects, and ignores all others."""
        number, migration_id = self._moves.get(node, (0, ""))
        match effect:
            case ResolveSeed():
                # A node's name in the simulation, such as n1, is also its DNS name.
                named = self._cluster.nodes.get(effect.name)
                self._answer(node, SeedResolved(effect.name, (named.address.host,) if named else ()))
            case SetDataAside():
                self._answer(node, DataSetAside())
            case MoveSlots():
                self._cluster.call_later(0, partial(self._move, node, effect.step))
            case CancelMove() if effect.number == number:
                self._answer(node, AbortMigration(migration_id, "it was cancelled"))
            case MigrationEnded() if effect.migration_id == migration_id:
                del self._moves[node]
                self._answer(node, MoveEnded(number, effect.error))
            case ChangeAnswered():
                self._answers[effect.request_id] = effect.error or "OK"

    def change(self, node: SimNode, change: Change) -> str:
        """Asks a node to change the cluster's settings, and runs the simulation until it replies."""
        if not node.is_running:
            return "is not running"
        request_id = next(self._request_ids)
        try:
            self._cluster.run_admin(node.name, ChangeConfig(request_id, change))
        except CommandRefused as refusal:
            return str(refusal)
        self._cluster.run_until(lambda: request_id in self._answers, _ANSWER_MS)
        return self._answers.pop(request_id, "does not reply")

    def status(self, node: SimNode) -> NodeStatus:
        """Returns what a server would report. A replica is in sync as soon as it can reach its primary."""
        cluster, my_id = self._cluster, node.core.me.node_id
        replicas = (cluster.node_with_id(each.node_id) for each in node.core.members.replicas_of(my_id))
        linked = (each for each in replicas if each is not None and cluster.are_linked(node, each))
        return NodeStatus(synced_replicas=tuple(each.core.me.node_id for each in linked))

    def _answer(self, node: SimNode, command: AdminCommand) -> None:
        """Passes a command to the core after its current effects, or when a paused node has resumed."""

        def run() -> None:
            if node.is_running:
                # Only a cancellation can be refused: the migration is already committed.
                with suppress(CommandRefused):
                    self._cluster.run_admin(node.name, command)
            elif node.alive:
                self._cluster.call_later(_PAUSED_POLL_MS, run)

        self._cluster.call_later(0, run)

    def _move(self, source: SimNode, step: Step) -> None:
        target, move = self._cluster.node_with_id(step.peer_id), step.move
        owned = list(slotset.to_slots(source.core.me.owned))
        # Without keys, any amount of memory or load means all slots.
        size = min(
            move.amount if move.metric is Metric.SLOTS else len(owned), len(owned) - (not move.may_empty)
        )
        try:
            if target is None or not self._cluster.are_linked(source, target) or size <= 0:
                raise CommandRefused("the migration cannot start")
            slots = slotset.from_slots(owned[-size:])
            self._moves[source] = step.number, self._migrations.start(source, target, slots)
        except CommandRefused as refusal:
            self._answer(source, MoveEnded(step.number, str(refusal)))
