"""Why a client's current request waits, like `btype` in Redis's blocked.c."""

from __future__ import annotations

from enum import IntEnum, auto
from typing import Final


class WaitReason(IntEnum):
    KEYS = auto()
    """BLPOP or a similar command has found no data."""
    REPLICAS = auto()
    """WAIT or WAITAOF."""
    SHARD = auto()
    """One of those commands was routed to its key's node, which alone knows whether it blocks."""
    SHUTDOWN = auto()
    PAUSE = auto()
    """CLIENT PAUSE, a failover or a shutdown has postponed the request."""
    SCRIPT = auto()
    """Another client's script is running."""
    NODE = auto()
    """A passing state of this node has postponed the request, such as the hand-over of its slot."""
    PEERS = auto()
    """The request has taken effect, and awaits other nodes: MIGRATE, CLUSTER SETSLOT or a shared change."""
    QUERY = auto()
    """A long search runs in time slices."""


BLOCKS_IN_REDIS: Final = frozenset(
    (WaitReason.KEYS, WaitReason.REPLICAS, WaitReason.SHUTDOWN, WaitReason.PAUSE, WaitReason.QUERY)
)
"""The end of a client's input cancels only these waits. During the others, Redis would not read."""


class Wait:
    """The value of `Session.waiting`. A subclass adds what is needed to end the wait."""

    __slots__ = ("reason",)

    def __init__(self, reason: WaitReason) -> None:
        self.reason = reason
