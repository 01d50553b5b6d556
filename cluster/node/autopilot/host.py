"""Connects the autopilot in the cluster core to the node's data, replication and clients."""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import TYPE_CHECKING

from starling.cluster.core.autopilot.io import (
    AutopilotEffect,
    CancelMove,
    ChangeAnswered,
    ChangeConfig,
    DeleteData,
    MoveSlots,
    NodeStatus,
)
from starling.cluster.core.core import Core
from starling.cluster.node.autopilot.mover import Mover
from starling.cluster.node.autopilot.usage import UsageMeter
from starling.protocol.gossip.autopilot_state import Change

if TYPE_CHECKING:
    from starling.cluster.node.server import ServerNode

SYNCED_LAG_S = 2
"""A replica acknowledges once a second. One that has been silent for longer than this is not in sync."""


class AutopilotHost:
    def __init__(self, node: ServerNode, core: Core) -> None:
        self._node = node
        self._core = core
        self._meter = UsageMeter(node)
        self._mover = Mover(node, self._meter)
        self._status = NodeStatus()
        self._request_ids = count(1)
        self._waiting: dict[int, Callable[[str, int], None]] = {}

    def change(self, change: Change, done: Callable[[str, int], None]) -> None:
        """Asks the coordinator for a change. Raises CommandRefused, or later calls `done` with an error
        reply, or with "" and the revision that has the change.
        """
        request_id = next(self._request_ids)
        self._core.execute(self._node.world.now_ms(), ChangeConfig(request_id, change))
        self._waiting[request_id] = done

    def execute(self, effect: AutopilotEffect) -> None:
        match effect:
            case MoveSlots():
                self._mover.start(effect.step)
            case CancelMove():
                self._mover.cancel(effect.number)
            case DeleteData():
                self._node.engine.when_idle(self.delete_obsolete_data)
            case ChangeAnswered():
                self._waiting.pop(effect.request_id)(effect.error, effect.revision)

    def delete_obsolete_data(self) -> None:
        """Deletes the keys if this node has been released from its shard. Also called at startup, because the
        node may have stopped before its files were emptied.
        """
        node = self._node
        if not self._core.autopilot_saved.is_released:
            return
        node.server.drop_all_keys()
        node.core_host.data_discarded()
        if node.options.appendonly:
            node.aof_rewriter.is_scheduled = True  # Only a rewrite frees the disk space.

    def tick(self) -> None:
        """Measures the node and passes its status to the core. Called by the cron."""
        node, core = self._node, self._core
        self._mover.tick()
        if not core.is_managed:
            return
        self._meter.tick()
        now_ms = node.world.unix_ms()
        synced = (
            replica.node_id
            for replica in node.replication.replicas
            if replica.is_online and replica.node_id and replica.lag_s(now_ms) <= SYNCED_LAG_S
        )
        status = NodeStatus(
            self._meter.usage(),
            tuple(sorted(set(synced))),
            is_migrating=node.migrations is not None and node.migrations.is_migrating,
            is_stopping=node.shutdown_manager.is_waiting,
        )
        if status != self._status:
            self._status = status
            core.execute(node.world.now_ms(), status)
