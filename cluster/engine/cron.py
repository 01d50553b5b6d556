"""What the engine does of itself ten times a second: makes room, and removes keys that have expired.

There may be a million of them at once. So only the first step is done in the tick, and the others in the
background, while clients are served.
"""

from __future__ import annotations

from collections.abc import Iterator

from starling.cluster.engine.eviction import Eviction
from starling.cluster.engine.propagate import Propagation
from starling.cluster.server.server import Server
from starling.cluster.store.keyspace import Keyspace

STEP_KEYS = 100
"""So many of each database expire in a step."""


class EngineCron:
    """Of one node."""

    def __init__(self, server: Server, room: Eviction, propagation: Propagation) -> None:
        self._server = server
        self._room = room
        self._propagation = propagation
        self._is_busy = False

    def tick(self) -> None:
        """Begins anew, unless there is still something to do from before."""
        if not self._is_busy and self._step():
            self._is_busy = True
            self._server.host.in_background(self._steps())

    def _steps(self) -> Iterator[bool]:
        try:
            while self._step():
                yield True
        finally:
            self._is_busy = False

    def _step(self) -> bool:
        """Whether there is more to do."""
        server = self._server
        if server.scripting.is_suspended:  # its request is half done
            return False
        if server.near_limit:
            self._room.make()
        has_more = (server.near_limit and self._room.has_more) or server.scripting.collect()
        if server.active_expiry:
            for database in filter(Keyspace.may_have_keys, server.databases):
                database.expire_some(STEP_KEYS)
                database.expire_fields(STEP_KEYS)
                if server.replication.primary is not None:
                    database.expire_local(STEP_KEYS)
                has_more = has_more or database.has_expired()
            self._propagation.flush(together=False)
        return has_more
