"""Ends scripts that run for longer than cluster-script-timeout-ms, if cluster-sick-failover is set.

A script that has not written is killed. One that has written cannot be, but its writes are propagated only
when it ends, so the replicas and the files have the data from before it. The primary therefore hands over,
drops its dataset with the script, and gets a full sync from its successor.
"""

from __future__ import annotations

from starling.cluster.engine.engine import Engine
from starling.cluster.node.runtime.log import Log
from starling.cluster.server.server import Server
from starling.cluster.spec.options import ServerOptions

_KILLED = b"ERR Script killed after cluster-script-timeout-ms"


def script_timeout_ms(options: ServerOptions) -> int:
    return options.cluster_script_timeout_ms or options.cluster_node_timeout


class StuckScripts:
    def __init__(self, log: Log, server: Server, engine: Engine) -> None:
        self._log = log
        self._server = server
        self._engine = engine
        self._is_held = False

    @property
    def is_stuck(self) -> bool:
        server, running = self._server, self._server.scripting.running
        if server.core is None or running is None or running.killed is not None:
            return False
        elapsed_ms = (server.clock.stopwatch_ns() - running.began_ns) // 1_000_000
        return elapsed_ms >= script_timeout_ms(server.options)

    @property
    def may_abandon(self) -> bool:
        """Whether a failover need not wait for the running script."""
        return self._server.options.cluster_sick_failover and self.is_stuck

    def tick(self) -> None:
        running = self._server.scripting.running
        if running is None or not self.may_abandon:
            return
        if not running.has_written:
            self._log("warning", "Killing a script that has exceeded cluster-script-timeout-ms.")
            running.killed = _KILLED
        elif self._is_replaced():
            self._engine.abandon_script(self._drop_data)

    def failover_paused(self, is_paused: bool) -> None:
        """Stops a script while a replica takes over without its writes, so that they are not acknowledged."""
        if self._is_held and self._is_replaced():
            self._engine.abandon_script(self._drop_data)
        self._is_held = is_paused and self._server.scripting.is_suspended
        self._engine.hold_script(self._is_held)

    def _is_replaced(self) -> bool:
        """Whether this node is to become a replica as soon as the script ends."""
        core = self._server.core
        return core is not None and core.me.is_replica and self._server.replication.primary is None

    def _drop_data(self) -> None:
        self._log("warning", "Dropping the dataset, which has the partial writes of a stuck script.")
        self._server.drop_all_keys()
        self._server.replication.discard_data()
