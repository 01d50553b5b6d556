"""Closes connections without losing their last replies, at a shutdown or a change of primary."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

from starling.cluster.node.world import World

LINGER_MS: Final = 60_000
"""How long a client may take to read its last replies from a node that keeps running."""
_POLL_MAX_MS: Final = 50


class Draining(Protocol):
    """A client that runs no more requests.

    Its link stays open until the replies have been sent. Otherwise its next request would draw a reset, with
    which the kernel discards them.
    """

    def is_delivered(self) -> bool: ...

    def close_link(self) -> None: ...


def drain(
    world: World, deadlines_ms: dict[Draining, int], done: Callable[[], None] | None = None, poll_ms: int = 1
) -> None:
    """Closes each client once it has its replies or its deadline has come, and then calls `done`."""
    now_ms = world.now_ms()
    left = {
        each: due_ms for each, due_ms in deadlines_ms.items() if now_ms < due_ms and not each.is_delivered()
    }
    for client in deadlines_ms:
        if client not in left:
            client.close_link()
    if left:
        world.call_at(now_ms + poll_ms, lambda: drain(world, left, done, min(2 * poll_ms, _POLL_MAX_MS)))
    elif done is not None:
        done()
