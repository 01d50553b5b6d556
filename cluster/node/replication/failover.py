"""The standalone FAILOVER command: a primary hands its role to a replica without losing writes.

The primary pauses writes and waits until the replica has acknowledged the whole stream. It then becomes a
replica of that node and sends `PSYNC id offset FAILOVER`, which promotes the target if the replication id
matches. Nothing was written in between, so both nodes are at the same offset and replication continues from
there.

If the replica never catches up, the timeout aborts the failover; with FORCE it proceeds and loses the missing
writes. If the target refuses the role, this node takes it back. An unreachable target is retried until
FAILOVER ABORT.

Source: https://redis.io/docs/latest/commands/failover/
"""

from __future__ import annotations

from typing import Protocol

from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.replication.primary import Replica
from starling.cluster.replication.primary_side import FAILING_OVER, NO_FAILOVER, WAITING_FOR_SYNC
from starling.cluster.server.server import Server

PAUSE_MS = 1 << 40
"""How long FAILOVER pauses writes: effectively forever, because it unpauses them explicitly when it ends."""


class FailoverHost(Protocol):
    """The attributes and methods of the server node (ServerNode) that the FAILOVER command needs."""

    world: World
    log: Log
    server: Server

    def replicate_from(self, primary: tuple[str, int] | None) -> None: ...

    def pause_writes(self, until_ms: int) -> None: ...


class CoordinatedFailover:
    """The state of the FAILOVER command in progress, if there is one."""

    def __init__(self, host: FailoverHost) -> None:
        self._host = host
        self._target: tuple[str, int] | None = None
        self._deadline_ms = 0
        self._forces = False

    def begin(self, target: tuple[str, int] | None, *, timeout_ms: int, forces: bool) -> None:
        """Starts a failover to `target`, or the first replica to catch up. `timeout_ms` 0 means never."""
        host = self._host
        self._target, self._forces = target, forces
        self._deadline_ms = host.world.now_ms() + timeout_ms if timeout_ms else 0
        host.server.primary_side.failover_state = WAITING_FOR_SYNC
        host.pause_writes(host.world.now_ms() + PAUSE_MS)
        host.log("notice", f"FAILOVER requested to {self._target_name()}.")

    def _target_name(self) -> str:
        return f"{self._target[0]}:{self._target[1]}" if self._target else "any replica"

    def tick(self) -> None:
        """Demotes this primary once the chosen replica has caught up, and enforces the TIMEOUT option."""
        host = self._host
        if host.server.primary_side.failover_state != WAITING_FOR_SYNC:
            return
        ready = next(filter(self._is_ready, host.server.primary_side.replicas), None)
        if ready is not None:
            self._target = ready.name
            host.log("notice", f"Failover target {self._target_name()} is synced, failing over.")
            self._hand_over(self._target)
        elif self._deadline_ms and host.world.now_ms() >= self._deadline_ms:
            if self._forces and self._target is not None:
                host.log("notice", f"FAILOVER to {self._target_name()} time out exceeded, failing over.")
                self._hand_over(self._target)
            else:
                self.abort("Replica never caught up before timeout")

    def _is_ready(self, replica: Replica) -> bool:
        is_wanted = self._target is None or replica.name == self._target
        return is_wanted and replica.is_online and replica.ack_offset == self._host.server.replication.offset

    def _hand_over(self, target: tuple[str, int]) -> None:
        self._host.server.primary_side.failover_state = FAILING_OVER
        self._host.replicate_from(target)

    def answered(self, *, accepted: bool) -> None:
        """Completes the FAILOVER command if the chosen replica has accepted `PSYNC ... FAILOVER`. If it
        refused, aborts the failover and makes this node a primary again.
        """
        if accepted:
            self._clear()
        else:
            self.abort("Failover target rejected psync request")

    def abort(self, why: str) -> None:
        """Aborts the failover, and restores the primary role if it was already given up."""
        host = self._host
        host.log("notice", f"FAILOVER to {self._target_name()} aborted: {why}")
        was_failing_over = host.server.primary_side.failover_state == FAILING_OVER
        host.server.primary_side.failover_state = NO_FAILOVER
        if was_failing_over:
            host.replicate_from(None)
        self._clear()

    def _clear(self) -> None:
        self._target = None
        self._deadline_ms = 0
        self._host.server.primary_side.failover_state = NO_FAILOVER
        self._host.pause_writes(0)
