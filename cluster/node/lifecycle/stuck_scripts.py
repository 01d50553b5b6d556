"""Ends scripts that run for longer than cluster-script-timeout-ms, if cluster-sick-failover is set.

A script that has not written is killed. One that has written cannot be, but its writes are propagated only
when it ends, so the replicas and the files have the data from before it. The primary therefore hands over,
and gets a full sync from its successor.

The client may send the script to each successor in turn. Two rules keep that from using up the copies:
- The replaced node keeps its data until the full sync has arrived, but neither serves nor saves it.
- The successor forks for that sync before it accepts a write, because it cannot fork during a script.
"""

from __future__ import annotations

from starling.cluster.engine.engine import Engine
from starling.cluster.node.runtime.log import Log
from starling.cluster.replication.primary import WAIT_BGSAVE, Replica
from starling.cluster.server.server import Server
from starling.cluster.spec.errors import ABORTED
from starling.cluster.spec.options import ServerOptions
from starling.protocol.gossip.health import NodeHealth
from starling.protocol.position import Position, Relation, relation

FORK_WAIT_MS = 3000
"""The longest pause for that fork, which normally takes a few round trips."""
HAND_OVER_MS = 1000
"""A hand-over that has not begun after this time lacks a replica."""

_KILLED = ABORTED + b"Script killed after cluster-script-timeout-ms"
_PAUSE = "full-sync"
_COMMANDS_EXAMINED, _KEYS_LOGGED = 1000, 20


def script_timeout_ms(options: ServerOptions) -> int:
    return options.cluster_script_timeout_ms or options.cluster_node_timeout


class StuckScripts:
    def __init__(self, log: Log, server: Server, engine: Engine) -> None:
        self._log = log
        self._server = server
        self._engine = engine
        self._scripts = engine.script_calls
        self._is_held = False

    @property
    def is_stuck(self) -> bool:
        return self._overdue_ms() >= 0

    def _overdue_ms(self) -> int:
        server, running = self._server, self._server.scripting.running
        if server.core is None or running is None or running.killed is not None:
            return -1
        elapsed_ms = (server.clock.stopwatch_ns() - running.began_ns) // 1_000_000
        return elapsed_ms - script_timeout_ms(server.options)

    @property
    def may_abandon(self) -> bool:
        """Whether a failover need not wait for the running script."""
        return self._server.options.cluster_sick_failover and self.is_stuck

    def tick(self) -> None:
        if self._server.is_paused_for(_PAUSE) and not self._awaits_fork():
            self._server.unpause(_PAUSE)
            self._engine.retry_postponed()
        running = self._server.scripting.running
        if running is None or not self.may_abandon:
            return
        if not (running.has_written or self._scripts.is_in_writing_transaction()):
            self._log("warning", "Killing a script that has exceeded cluster-script-timeout-ms.")
            running.killed = _KILLED
        elif self._scripts.is_replaced():
            self._scripts.abandon(self._abandoned)
        elif self._overdue_ms() >= HAND_OVER_MS and not (running.is_busy or self._is_held):
            # A replica's handshake would otherwise wait for busy-reply-threshold, which may be unlimited.
            running.is_busy = True
            self._engine.retry_postponed()

    def needs_no_sync(self, replica: Replica) -> bool:
        """Whether a replica can take over from a stuck script without the full sync that it waits for. One
        that has restarted from its AOF asks for a full sync even if it has every write.
        """
        data, replication = replica.data, self._server.replication
        if data is None or data.state.is_flawed or replica.state != WAIT_BGSAVE or not self.may_abandon:
            return False
        ours = Position(replication.id, replication.data_offset, replication.ancestors)
        is_electable = data.state.is_complete or not self._server.options.cluster_write_acks
        return is_electable and relation(data.position, ours) is Relation.INCLUDES

    def failover_paused(self, is_paused: bool) -> None:
        """Stops a script while a replica takes over without its writes, so that they are not acknowledged."""
        if self._is_held and self._scripts.is_replaced():
            self._scripts.abandon(self._abandoned)
        self._is_held = is_paused and self._server.scripting.is_suspended
        self._scripts.hold(self._is_held)

    def _abandoned(self, writes: list[list[bytes]]) -> None:
        self._server.replication.keep_partial_writes()
        text = "The data has the partial writes of a stuck script, and is not served until a full sync."
        specs = ((self._engine.lookup_propagated(argv), argv) for argv in writes[:_COMMANDS_EXAMINED])
        keys = sorted({key for spec, argv in specs if spec is not None for key in spec.keys(argv)})
        if keys and not self._server.options.hide_user_data_from_log:
            names = b" ".join(key[:100] for key in keys[:_KEYS_LOGGED]).decode(errors="replace")
            text += f" The script's keys include: {names}"
        self._log("warning", text)

    # The successor

    def promoted(self) -> None:
        if self._awaits_fork():
            self._server.pause(_PAUSE, self._server.clock.monotonic_ms() + FORK_WAIT_MS, everything=False)

    def _awaits_fork(self) -> bool:
        """Whether nodes of this shard have been hit by a stuck script, and none has begun its full sync."""
        core = self._server.core
        if core is None or core.me.is_replica or not self._server.options.cluster_sick_failover:
            return False
        stuck = (
            each
            for each in core.members.others
            if each.health is NodeHealth.SCRIPT_STUCK and not each.failing
        )
        ids = {
            each.node_id for each in stuck if core.members.shard_id(each) == core.members.shard_id(core.me)
        }
        begun = (each.node_id for each in self._server.primary_side.replicas if each.state != WAIT_BGSAVE)
        return bool(ids) and ids.isdisjoint(begun)
