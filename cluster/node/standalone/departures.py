"""Disconnects the clients of standalone-port that connected before the databases were spread.

Each is closed at a quiet moment, so that its library just reconnects. In the middle of a job, RQ would drop
that job, and arq would exit. The clients can stay only while one shard has all keys, so the autopilot waits.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.node.clients.drain import LINGER_MS, drain
from starling.cluster.node.clients.registry import Clients, OpenConnection
from starling.cluster.node.world import Timer, World
from starling.cluster.session.waiters import Waiter

QUIET_MS: Final = 100
PATIENCE_MS: Final = 5000
"""After this time, a client that is never quiet is closed between two requests."""


def disconnect(world: World, connections: list[OpenConnection], *, answers: bool) -> None:
    """Without `answers`, the clients get no reply that still waits for the disk or other nodes."""
    leaving = [each for each in connections if not each.lingers]
    for connection in leaving:
        connection.lingers = True
        (connection.close if answers else connection.close_unanswered)()
    drain(world, dict.fromkeys(leaving, world.now_ms() + LINGER_MS))


def _activity(connection: OpenConnection) -> tuple[int, bool] | None:
    """Returns None for a client that is in the middle of something, or a value that each request changes."""
    session = connection.session
    is_blocked = isinstance(session.waiting, Waiter)
    if session.queue is not None or session.watched or (session.waiting is not None and not is_blocked):
        return None
    return None if connection.held_bytes() else (session.last_interaction_ms, is_blocked)


class Departures:
    def __init__(self, clients: Clients, core: Core) -> None:
        self._clients, self._core, self._world = clients, core, clients.host.world
        self.staying: dict[OpenConnection, tuple[int, bool] | None] = {}
        """The clients that have yet to be closed, with their activity at the last check."""
        self._deadline_ms = 0
        self._timer: Timer | None = None

    def begin(self) -> None:
        origins = {each: each.session.origin for each in self._clients}
        self.staying = {each: None for each, it in origins.items() if it.is_standalone and it.stream is None}
        self._deadline_ms = self._world.now_ms() + PATIENCE_MS
        self._check()

    def slots_changed(self) -> None:
        """Must be called before a request is retried, which might now be answered with a redirect."""
        if self.staying and self._is_overdue():
            self._check()

    def _is_overdue(self) -> bool:
        slot_map = self._core.slot_map
        is_moving = slot_map.migrations or slot_map.migrating or slot_map.replicated_marks
        return (
            bool(is_moving)
            or len(self._core.members.primary_ids) > 1
            or self._world.now_ms() >= self._deadline_ms
        )

    def _check(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        before, is_overdue = self.staying, self._is_overdue()
        now = {each: _activity(each) for each in before if each.session.id in self._clients.connections}
        self.staying = (
            {} if is_overdue else {each: it for each, it in now.items() if it is None or it != before[each]}
        )
        disconnect(self._world, [each for each in now if each not in self.staying], answers=True)
        if self.staying:
            self._timer = self._world.call_at(self._world.now_ms() + QUIET_MS, self._check)
