"""Decides whether this node is sick. Elections, hand-overs, readiness and the tools all go by the result."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from starling.cluster.node.lifecycle.stuck_scripts import StuckScripts
from starling.cluster.node.persistence.aof import AofWriter
from starling.cluster.node.persistence.aof_rewrite import AofRewriter
from starling.cluster.node.persistence.rdb import RdbPersistence
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.data_state import DataState
from starling.protocol.gossip.health import NodeHealth

FSYNC_STALL_MIN_MS = 5000
"""A working disk can take seconds for an fsync, however short the node timeout is."""
CHILD_STALL_MIN_MS = 60_000
"""A child reports no progress during its final fsync, which may have to write gigabytes."""
STALL_CHECKS = 3
"""How many checks in a row must see a stall. A long command keeps threads and children from reporting."""


class HealthHost(Protocol):
    """The parts of ServerNode that can make it sick."""

    world: World
    log: Log
    server: Server
    rdb: RdbPersistence
    aof: AofWriter
    aof_rewriter: AofRewriter
    stuck_scripts: StuckScripts


class HealthCheck:
    """Keeps `Server.health` and `Server.sickness` up to date."""

    def __init__(self, node: HealthHost) -> None:
        self._node = node
        self._stalled_checks = 0
        self.config_error: Callable[[], str] = lambda: ""
        """Returns why nodes.conf cannot be written, or ""."""
        self.config_pending_ms: Callable[[], int] = lambda: 0
        """Returns how long the save of nodes.conf, which takes two fsyncs, has been running."""
        self.on_changed: Callable[[], None] = lambda: None

    def tick(self) -> None:
        self._stalled_checks = self._stalled_checks + 1 if self._stall() else 0
        self.update()

    def option_changed(self) -> None:
        """A shared setting can cure all nodes at once. A primary that waited for its cron could still hand
        over to a replica whose cron came first.
        """
        server = self._node.server
        if server.health.is_sick and server.replication.primary is None:
            self._node.world.call_soon(self.update)

    def update(self) -> None:
        server, before = self._node.server, self._node.server.health
        server.health, server.sickness = self._diagnose()
        if server.health is not before:
            text = f"sick: {server.sickness}" if server.sickness else "healthy again"
            self._node.log("warning", f"This node is {text}.")
            self.on_changed()

    def _diagnose(self) -> tuple[NodeHealth, str]:
        node, server = self._node, self._node.server
        if node.stuck_scripts.is_stuck:
            return NodeHealth.SCRIPT_STUCK, "a script has run for longer than cluster-script-timeout-ms"
        if server.replication.data.state is DataState.TORN:
            return NodeHealth.SCRIPT_STUCK, "its data has the partial writes of a script until a full sync"
        if error := server.aof_buffer.error or node.aof_rewriter.first_base_error:
            return NodeHealth.AOF_FAILED, f"the AOF cannot be written ({error})"
        if server.save_failed:
            return NodeHealth.SAVE_FAILED, f"the last BGSAVE failed ({node.rdb.last_error})"
        if error := self.config_error():
            return NodeHealth.CONFIG_UNSAVED, f"the cluster config file cannot be written ({error})"
        if self._stalled_checks >= STALL_CHECKS and (stall := self._stall()):
            return NodeHealth.DISK_STALLED, stall
        return NodeHealth.OK, ""

    def _stall(self) -> str:
        """Describes the work that has waited too long for the disk, or returns ""."""
        node, timeout_ms = self._node, self._node.server.options.cluster_node_timeout
        if node.aof.sync_pending_ms > max(FSYNC_STALL_MIN_MS, timeout_ms):
            return "an fsync of the AOF does not return"
        # Elections and slot moves wait for a primary's durable changes.
        core = node.server.core
        is_awaited = core is not None and not core.outbox.is_durable and core.slot_map.can_be_failed_over()
        if self.config_pending_ms() > (timeout_ms if is_awaited else 2 * max(FSYNC_STALL_MIN_MS, timeout_ms)):
            return "an fsync of the cluster config file does not return"
        silent_ms = node.aof_rewriter.installing_ms or node.rdb.children.silent_ms
        if node.rdb.is_busy and silent_ms > max(CHILD_STALL_MIN_MS, timeout_ms):
            return "a BGSAVE or AOF rewrite makes no progress"
        return ""
