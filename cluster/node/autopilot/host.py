"""Connects the autopilot in the cluster core to the node's data, replication and clients."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import count

from starling.cluster.core.core import Core
from starling.cluster.core.data.autopilot_io import (
    AutopilotEffect,
    CancelMove,
    ChangeAnswered,
    ChangeConfig,
    DeleteData,
    MoveSlots,
    NodeStatus,
)
from starling.cluster.engine.engine import Engine
from starling.cluster.node.autopilot.mover import Mover
from starling.cluster.node.autopilot.usage import UsageMeter
from starling.cluster.node.lifecycle.shutdown import Shutdown
from starling.cluster.node.migration.atomic.manager import Migrations
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.persistence.snapshots.set_aside import RETRY_MS
from starling.cluster.node.runtime.background import Background
from starling.cluster.node.standalone.departures import Departures
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.gossip.autopilot_state import Change

SYNCED_LAG_S = 2
"""A replica acknowledges once a second. One that has been silent for longer than this is not in sync."""


class AutopilotHost:
    def __init__(
        self,
        world: World,
        server: Server,
        core: Core,
        engine: Engine,
        persistence: Persistence,
        migrations: Migrations,
        background: Background,
        shutdown: Shutdown,
        departures: Departures,
    ) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._engine = engine
        self._data_set = persistence.data_set
        self._aof_rewriter = persistence.aof_rewriter
        self._set_aside = persistence.set_aside
        self._migrations = migrations
        self._shutdown = shutdown
        self._departures = departures
        self._meter = UsageMeter(world, server, core, persistence.rdb, migrations, background)
        self._mover = Mover(world, server, core, migrations, background, self._meter)
        self._status: tuple[object, ...] = (NodeStatus().usage, set(), False, False)
        self._request_ids = count(1)
        self._waiting: dict[int, Callable[[str, int], None]] = {}

    def change(self, change: Change, done: Callable[[str, int], None]) -> None:
        """Asks the coordinator for a change. Raises CommandRefused, or later calls `done` with an error
        reply, or with "" and the revision that has the change.
        """
        request_id = next(self._request_ids)
        self._core.execute(self._world.now_ms(), ChangeConfig(request_id, change))
        self._waiting[request_id] = done

    def execute(self, effect: AutopilotEffect) -> None:
        match effect:
            case MoveSlots():
                self._mover.start(effect.step)
            case CancelMove():
                self._mover.cancel(effect.number)
            case DeleteData():
                self._engine.when_idle(partial(self.delete_obsolete_data, saves=effect.may_be_last_copy))
            case ChangeAnswered():
                self._waiting.pop(effect.request_id)(effect.error, effect.revision)

    def delete_obsolete_data(self, *, saves: bool = True) -> None:
        """Deletes the keys if this node has been released from its shard. Also called at startup, because the
        node may have stopped before its keys were set aside, or its files emptied.
        """
        if not self._core.management.saved.is_released:
            return
        if saves:
            self._set_aside.save("its shard was given up", self._delete_saved)
            return
        self._server.drop_all_keys()
        self._data_set.discard()
        if self._server.options.appendonly:
            self._aof_rewriter.schedule()  # Only a rewrite frees the disk space.

    def _delete_saved(self, failure: str) -> None:
        if failure:
            retry = partial(self._engine.when_idle, self.delete_obsolete_data)
            self._world.call_at(self._world.now_ms() + RETRY_MS, retry)
        else:
            self.delete_obsolete_data(saves=False)

    def tick(self) -> None:
        """Measures the node and passes its status to the core. Called by the cron."""
        core = self._core
        self._mover.tick()
        if not core.management.is_managed:
            return
        usage, now_ms = self._meter.tick(), self._world.now_ms()
        synced = set()
        for replica in self._server.primary_side.replicas:
            if replica.is_online and replica.node_id and replica.lag_s(now_ms) <= SYNCED_LAG_S:
                synced.add(replica.node_id)
        # The clients from before a growth would not survive a move.
        is_migrating = self._migrations.is_migrating or bool(self._departures.staying)
        is_stopping = self._shutdown.is_waiting
        if (status := (usage, synced, is_migrating, is_stopping)) != self._status:
            self._status, ids = status, tuple(sorted(synced))
            core.execute(now_ms, NodeStatus(usage, ids, is_migrating=is_migrating, is_stopping=is_stopping))
