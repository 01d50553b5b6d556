"""A node's periodic work, like serverCron in Redis."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from starling.cluster.node.server import Node

_TICK_MS = 100
_TICKS_A_SECOND = 10


class Cron:
    """Runs ten times a second until the node stops. `lag_ms` is how late the last tick was."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._ticks = 0
        self.lag_ms = 0
        self.lag_max_ms = 0

    def schedule(self) -> None:
        world = self._node.world
        due_ms = world.now_ms() + _TICK_MS
        world.call_at(due_ms, lambda: self._tick(due_ms))

    def _tick(self, due_ms: int) -> None:
        node = self._node
        if node.is_stopped:
            return
        self.lag_ms = node.world.now_ms() - due_ms
        self.lag_max_ms = max(self.lag_max_ms, self.lag_ms)
        node.clock.look()
        if node.server.faults.pauses_cron:
            self.schedule()
            return
        if node.is_loaded:
            self._tick_data()
        if node.options.watchdog_period:
            node.world.watch_loop(node.options.watchdog_period)
        self._ticks += 1
        if self._ticks % _TICKS_A_SECOND == 0:
            node.clients.tick()
            if node.bus is not None:
                node.bus.tick()
        node.after_requests()
        self.schedule()

    def _tick_data(self) -> None:
        node = self._node
        node.engine.tick()
        node.replicas.tick()
        node.write_acks.tick(node.world.now_ms())
        node.failover.tick()
        if not node.server.loading and not node.server.scripting.is_halted:
            # If both are scheduled, the AOF rewrite goes first, as in Redis.
            node.aof_rewriter.tick()
            node.disk.tick()
        node.aof.tick()
