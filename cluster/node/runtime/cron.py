"""A node's periodic work, like serverCron in Redis."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from starling.cluster.node.world import World
from starling.cluster.server.server import Server

_TICK_MS = 100
TICKS_PER_SECOND = 10

Steps = dict[str, Callable[[], object]]
"""Periodic tasks in order, by their names in the log."""


class Cron:
    """Runs the node's periodic tasks ten times a second. `lag_ms` is how late the last run started.

    If a task raises, the error is logged, and the other tasks and later runs are unaffected.
    """

    def __init__(self, world: World, server: Server, steps: Callable[[], Iterator[Steps]]) -> None:
        self._world = world
        self._server = server
        self._steps = steps
        self._is_stopped = False
        self._due_ms = self.lag_ms = self.lag_max_ms = 0

    def schedule(self) -> None:
        self._due_ms = self._world.now_ms() + _TICK_MS
        self._world.call_at(self._due_ms, self._tick)

    def stop(self) -> None:
        self._is_stopped = True

    def _tick(self) -> None:
        if self._is_stopped:
            return
        self.lag_ms = self._world.now_ms() - self._due_ms
        self.lag_max_ms = max(self.lag_max_ms, self.lag_ms)
        # Schedule the next tick first, so that a failure below cannot stop the cron.
        self.schedule()
        server, began_ns = self._server, self._world.stopwatch_ns()
        for steps in self._steps():
            for name, step in steps.items():
                try:
                    if not self._is_stopped:
                        step()
                except Exception as error:
                    self._world.report_error(f"cron ({name})", error)
        spent_ns = self._world.stopwatch_ns() - began_ns
        server.statistics.loop.cron_ns += spent_ns
        if server.loading or server.scripting.is_suspended:
            server.record_latency("while-blocked-cron", spent_ns)
