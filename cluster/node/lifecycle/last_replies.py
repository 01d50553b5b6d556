"""Which replies a shutdown waits for, before its final save and after it."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from starling.cluster.node.clients.drain import Draining, drain
from starling.cluster.node.clients.registry import Clients
from starling.cluster.session.session import Kind, Session
from starling.cluster.session.waits import WaitReason

if TYPE_CHECKING:
    from starling.cluster.node.standalone.port import StandalonePort

BRIEF_MS: Final = 500
"""The wait for subscribers, monitors, replicas and unauthenticated clients, which often do not read."""


def _is_awaited(session: Session) -> bool:
    is_known = session.authenticated and not session.origin.is_sentinel
    return is_known and session.kind is Kind.NORMAL and not session.monitors


def bytes_at_risk(clients: Clients) -> int:
    """Returns the size of the replies that would be lost if this node left the cluster now. The other nodes
    would then take it for dead, and close their tunnels to it. A reply that is not known yet counts as 1.
    """
    total = 0
    for connection in clients:
        session = connection.session
        total += connection.held_bytes()
        total += session.waiting is not None and session.waiting.reason is WaitReason.PEERS
        if session.origin.is_relayed and _is_awaited(session):
            total += connection.unsent_bytes()
    return total


def deliver(clients: Clients, port: StandalonePort | None, wait_ms: int, done: Callable[[], None]) -> None:
    """Runs no more requests, and calls `done` once the clients have their replies, or after `wait_ms`."""
    world, now_ms = clients.host.world, clients.host.world.now_ms()
    clients.is_stopping = True
    clients.host.before_reply()
    clients.waiting.abort()
    deadlines_ms: dict[Draining, int] = dict.fromkeys(port.stop() if port else (), now_ms + wait_ms)
    unanswered: set[object] = {*clients.waiting.connections}
    for connection in clients:
        connection.lingers = True
        if connection in unanswered:
            connection.close_unanswered()  # It waits for writes that will never be stored.
        else:
            connection.close()
        deadlines_ms[connection] = now_ms + (
            wait_ms if _is_awaited(connection.session) else min(wait_ms, BRIEF_MS)
        )

    def report() -> None:
        if count := sum(not each.is_delivered() for each in deadlines_ms):
            clients.host.log("notice", f"Waiting for {count} clients to get their replies before exiting.")

    world.call_at(now_ms + 2 * BRIEF_MS, report)
    drain(world, deadlines_ms, done)
