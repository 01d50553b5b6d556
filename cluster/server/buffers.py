"""Adds up the memory that a node holds for slow peers and clients, so that it does not cause eviction.

Evicting keys would not shrink these buffers, and one hung process could empty a cache.
"""

from __future__ import annotations

from collections.abc import Callable

ALLOWANCE_BYTES_MIN = 32 << 20
"""The default output limit of one subscriber."""
ALLOWANCE_SHARE = 4

SLACK_SHARE = 8
"""An allocation can exceed its content by this share."""


def allowance_bytes(maxmemory: int) -> int:
    """Returns how much a kind of buffer that has no limit of its own may use beyond `maxmemory`."""
    return max(ALLOWANCE_BYTES_MIN, maxmemory // ALLOWANCE_SHARE)


def with_slack(size_bytes: int, maxmemory: int) -> int:
    """Adds allocator overhead. That is a guess, so it is limited: any excess would be room for data."""
    return size_bytes + min(size_bytes, allowance_bytes(maxmemory)) // SLACK_SHARE


class Buffers:
    """The functions that measure buffers of the node's I/O layer, which sets them."""

    def __init__(self) -> None:
        self.bus_link_bytes: Callable[[], int] = lambda: 0
        self.write_ack_bytes: Callable[[], int] = lambda: 0
        self.slow_clients: dict[int, Callable[[], int]] = {}
        """By client ID. Only clients with unread output are listed, so that idle ones cost no time."""

    def output_bytes(self) -> int:
        """Returns the memory of the output that clients have not read."""
        total = 0
        for client_id, measure in list(self.slow_clients.items()):
            size = measure()
            total += size
            if not size:
                del self.slow_clients[client_id]
        return total
