"""Decides whether a node is idle, in which case most of its periodic tasks run only twice a second.

They cost an idle node more than all its other work, because each wake-up finds the CPU's caches cold. A task
may be skipped only if it goes by the clock, so that it merely runs up to 400 ms later.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.expiry import has_expired
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.persistence.snapshots.rdb import RdbPersistence
from starling.cluster.server.server import Server

IDLE_TICKS: Final = 5
"""An idle node runs all tasks at every so many ticks."""
_UNCOUNTED: Final = ("info", "ping", "replconf")
"""Monitoring and replicas send these to a node that nobody uses."""
_QUIET_TICKS: Final = 30
"""The time for what follows a request, such as an fsync with `everysec`, or the decay of INFO's rates."""


class Idleness:
    def __init__(self, server: Server, rdb: RdbPersistence, write_acks: WriteAcks) -> None:
        self._server, self._rdb, self._waiting = server, rdb, write_acks.waiting
        self._activity = 0, 0
        self._quiet_ticks = 0

    def tick(self) -> bool:
        """Returns whether nothing has happened or been pending for a while."""
        server = self._server
        counts = server.statistics.commands
        keepalives = sum([counts[name].calls for name in _UNCOUNTED if name in counts])
        activity = server.statistics.loop.commands - keepalives, server.dirty
        is_quiet = activity == self._activity and not (self._has_work() or self._is_unsettled())
        self._activity, self._quiet_ticks = activity, self._quiet_ticks + 1 if is_quiet else 0
        return self._quiet_ticks > _QUIET_TICKS

    def _has_work(self) -> bool:
        server = self._server
        return bool(
            server.waiters
            or server.pauses
            or self._waiting.connections
            or server.scripting.is_suspended
            or self._rdb.is_busy
            or server.options.activedefrag
            or has_expired(server)
            or server.near_limit != server.has_neared_limit()
            or server.tracking.exceeds(server.tracked_keys_max)
        )

    def _is_unsettled(self) -> bool:
        """Whether the node is loading or sick, or it or its cluster has yet to recover from a fault."""
        server = self._server
        return bool(
            server.is_loading
            or server.sickness
            or (server.core is not None and not server.core.is_steady)
            or (server.replication.primary is not None and not server.replica_side.link_up)
            or [each for each in server.primary_side.links if not each.is_online]
        )
