"""Decides whether this node is sick. Elections, hand-overs, readiness and the tools all go by the result."""

from __future__ import annotations

from typing import Protocol

from starling.cluster.engine.slow_copies import SlowCopies
from starling.cluster.node.lifecycle.stuck_scripts import StuckScripts
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.data_state import DataState
from starling.protocol.gossip.health import NodeHealth
from starling.protocol.values import component

FSYNC_STALL_MIN_MS = 5000
"""A working disk can take seconds for an fsync, however short the node timeout is. That is allowed unless
replies wait for it.
"""
CHILD_STALL_MIN_MS = 60_000
"""A child reports no progress during its final fsync, which may have to write gigabytes."""
STALL_CHECKS = 3
"""How many checks in a row must see a stall. A long command keeps threads and children from reporting."""


class Driver(Protocol):
    """What the CoreDriver knows about nodes.conf, whose save takes two fsyncs."""

    @property
    def save_error(self) -> str: ...

    @property
    def save_pending_ms(self) -> int: ...

    def tick(self) -> None: ...


@component
class HealthCheck:
    """Keeps `Server.health` and `Server.sickness` up to date."""

    world: World
    log: Log
    server: Server
    persistence: Persistence
    stuck_scripts: StuckScripts
    driver: Driver | None
    copies: SlowCopies
    _stalled_checks = 0

    def tick(self) -> None:
        self._stalled_checks = self._stalled_checks + 1 if self._stall() else 0
        self.update()

    def option_changed(self) -> None:
        """A shared setting can cure all nodes at once. A primary that waited for its cron could still hand
        over to a replica whose cron came first.
        """
        server = self.server
        if server.health.is_sick and server.replication.primary is None:
            self.world.call_soon(self.update)

    def update(self) -> None:
        server, before = self.server, self.server.health
        server.health, server.sickness = self._diagnose()
        if server.health is not before:
            text = f"sick: {server.sickness}" if server.sickness else "healthy again"
            self.log("warning", f"This node is {text}.")
            if self.driver is not None:
                self.driver.tick()

    def _diagnose(self) -> tuple[NodeHealth, str]:
        files, server = self.persistence, self.server
        if server.scripting.running is not None and self.stuck_scripts.is_stuck:
            return NodeHealth.SCRIPT_STUCK, "a script has run for longer than cluster-script-timeout-ms"
        if server.replication.data.state is DataState.TORN:
            return NodeHealth.SCRIPT_STUCK, "its data has the partial writes of a script until a full sync"
        if error := server.aof_buffer.error or files.aof_rewriter.first_base_error:
            return NodeHealth.AOF_FAILED, f"the AOF cannot be written ({error})"
        if server.save_failed:
            return NodeHealth.SAVE_FAILED, f"the last BGSAVE failed ({files.rdb.last_error})"
        if self.driver is not None and (error := self.driver.save_error):
            return NodeHealth.CONFIG_UNSAVED, f"the cluster config file cannot be written ({error})"
        if self._stalled_checks >= STALL_CHECKS and (stall := self._stall()):
            return NodeHealth.DISK_STALLED, stall
        if self.copies.should_hand_over:
            return NodeHealth.DISK_SLOW, "its disk is far slower than those of its replicas"
        return NodeHealth.OK, ""

    def _stall(self) -> str:
        """Describes the work that has waited too long for the disk, or returns ""."""
        files, timeout_ms = self.persistence, self.server.options.cluster_node_timeout
        stall_ms = timeout_ms if self.server.stored.is_behind() else max(FSYNC_STALL_MIN_MS, timeout_ms)
        if files.aof.sync_pending_ms > stall_ms:
            return "an fsync of the AOF does not return"
        # Elections and slot moves wait for a primary's durable changes.
        pending_ms = self.driver.save_pending_ms if self.driver is not None else 0
        if pending_ms > timeout_ms and (core := self.server.core) is not None:
            is_awaited = not core.outbox.is_durable and core.slot_map.can_be_failed_over()
            if is_awaited or pending_ms > 2 * max(FSYNC_STALL_MIN_MS, timeout_ms):
                return "an fsync of the cluster config file does not return"
        if files.rdb.is_busy:
            silent_ms = files.aof_rewriter.installing_ms or files.rdb.children.silent_ms
            if silent_ms > max(CHILD_STALL_MIN_MS, timeout_ms):
                return "a BGSAVE or AOF rewrite makes no progress"
        return ""
