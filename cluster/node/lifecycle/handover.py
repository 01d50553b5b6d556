"""Hands a primary's role to its best replica before shutdown (`shutdown-on-sigterm failover`).

The replica acts as if it had received CLUSTER FAILOVER. This node pauses writes until the replica has caught
up and won the election. This node then stays up briefly as a replica, so that active clients are redirected
to the new primary instead of being disconnected.

A replica that does not respond falls behind with its acks, so the next attempt picks a different one. If no
replica takes over in time, the node shuts down anyway and is failed over like any dead node. A late takeover
is harmless: writes were paused, so that replica has all the data.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from starling.cluster.core.admin_commands import CommandRefused, HandOver
from starling.cluster.core.core import Core
from starling.cluster.engine.engine import Engine
from starling.cluster.node.config.changes import ConfigChanges
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Timer, World
from starling.cluster.replication.primary import Replica
from starling.cluster.replication.replication import Replication
from starling.cluster.server.server import Server

_POLL_MS = 10
_RETRY_MS = 100
_GRACE_MS = 500
"""How long a primary that is shutting down stays up after a replica has taken over, to redirect clients. It
is also how long it waits for news of a takeover after its last replica has disconnected.
"""
_CATCH_UP_MS = 10_000
"""A slow hand-over pauses writes this long before its deadline, even between attempts. If it fails, there is
no time left to wait for the replicas.
"""
_SLOW_MS = 500
_PAUSE = "hand-over"
FOREVER_MS = 1 << 62


class HandoverHost(Protocol):
    """The parts of ServerNode that are needed to fail over to a replica before shutdown."""

    world: World
    log: Log
    server: Server
    engine: Engine
    replication: Replication
    core: Core | None
    config_changes: ConfigChanges

    def after_requests(self) -> None: ...


class Handover:
    """Fails this primary over to one of its replicas before shutdown. The `done` callback given to begin() is
    called once, on success or failure, unless cancel() is called first.
    """

    def __init__(self, node: HandoverHost) -> None:
        self._node = node
        self._timer: Timer | None = None
        self._next_attempt_ms = 0
        self._attached_ms = 0
        self._deadline_ms = self._pause_ms = 0
        self._done: Callable[[], object] = lambda: None

    def begin(self, deadline_ms: int, done: Callable[[], object]) -> None:
        """Starts the failover. Calls `done` once a replica has taken over, none can, or at `deadline_ms`."""
        self._deadline_ms, self._done = deadline_ms, done
        self._next_attempt_ms = self._attached_ms = 0
        self._pause_ms = max(self._node.world.now_ms() + _SLOW_MS, deadline_ms - _CATCH_UP_MS)
        self._call_in(0, self._poll)

    def cancel(self) -> None:
        """Stops after an aborted or failed shutdown. A replica that was asked may still take over."""
        if self._timer is not None:
            self._timer.cancel()
            self._node.server.unpause(_PAUSE)
            self._node.config_changes.apply("cluster-replica-no-failover")

    def _call_in(self, wait_ms: int, call: Callable[[], None]) -> None:
        self._timer = self._node.world.call_at(self._node.world.now_ms() + wait_ms, call)

    def _end(self) -> None:
        self._done()

    def _poll(self) -> None:
        core = self._node.core
        assert core is not None
        if core.me.is_replica:
            # The new primary may be shut down next, and must not hand the role back to this node.
            core.settings.replica_no_failover = True
            core.settings_changed(self._node.world.now_ms())
            self._node.server.unpause(_PAUSE)
            self._node.engine.retry_postponed()
            self._node.after_requests()
            self._call_in(_GRACE_MS, self._end)
        elif self._node.world.now_ms() < self._deadline_ms and self._try_replicas(core):
            if self._node.world.now_ms() >= self._pause_ms:
                self._node.server.pause(_PAUSE, FOREVER_MS, everything=False)
            self._call_in(_POLL_MS, self._poll)
        else:
            self._node.log("warning", "Unable to find a replica to perform the auto failover on shutdown.")
            self._end()

    def _try_replicas(self, core: Core) -> bool:
        """Asks the most up-to-date replica to take over as primary, unless a failover is under way or the
        last attempt was too recent. Returns whether a takeover is still possible.
        """
        replication, now_ms = self._node.replication, self._node.world.now_ms()
        replicas = self._node.server.primary_side.replicas
        if not replicas:
            # The replica has either died or taken over and disconnected. If it took over, gossip will report
            # that shortly.
            return core.is_failing_over and now_ms < self._attached_ms + _GRACE_MS
        self._attached_ms = now_ms
        if core.is_failing_over or now_ms < self._next_attempt_ms:
            return True
        self._next_attempt_ms = now_ms + _RETRY_MS
        ready = sorted(filter(_is_ready, replicas), key=_progress, reverse=True)
        try:
            core.execute(now_ms, HandOver(tuple(replica.node_id for replica in ready)))
        except CommandRefused:
            # A replica that is still in a full sync may be ready soon.
            return len(ready) < len(replicas)
        replication.ask_for_acks()
        self._node.after_requests()
        return True


def _is_ready(replica: Replica) -> bool:
    return replica.is_online and not replica.is_leaving


def _progress(replica: Replica) -> tuple[int, int]:
    return replica.ack_offset, replica.ack_ms
