"""The last step of a shutdown: delivers the replies to the requests that were executed.

It follows the final save, so a service manager that kills a node with slow clients costs no data.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, Protocol

from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World

_POLL_MS: Final = 5


class Draining(Protocol):
    """A client that runs no more requests.

    Its link stays open until the replies have arrived. Otherwise its next request would draw a reset, with
    which the kernel discards them.
    """

    def is_delivered(self) -> bool: ...

    def close_link(self) -> None: ...


def drain(
    world: World, log: Log, clients: Sequence[Draining], deadline_ms: int, done: Callable[[], None]
) -> None:
    """Closes each client that has its replies, and calls `done` after the last one or at the deadline."""
    left = dict.fromkeys(each for each in clients if not each.is_delivered())
    is_over = not left or world.now_ms() >= deadline_ms
    for client in clients:
        if is_over or client not in left:
            client.close_link()
    if not is_over:
        world.call_at(world.now_ms() + _POLL_MS, lambda: drain(world, log, list(left), deadline_ms, done))
        return
    if left and deadline_ms:
        log("warning", f"{len(left)} clients have not received all replies within shutdown-timeout.")
    done()
