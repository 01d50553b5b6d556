"""Capabilities: the optional cluster bus features that a node advertises, so that releases can be mixed.

Each is one of 64 bits, and keeps its meaning in all later releases. The next free one is 1 << 38. A node
keeps and ignores the bits of a later release. See docs/internals/gossip.md.
"""

from __future__ import annotations

from typing import Final

RELEASE_2_0: Final = 0xDFFF_F9FF
"""The capabilities that every node of release 2.0 has."""
AUTO_ACKS_IN_EFFECT: Final = 1 << 29
"""Makes a node of 2.0 use `cluster-write-acks auto`, even if it still lists a dead member of 1.4."""
ONE_DATABASE: Final = 1 << 32
"""The node is sharded, and its `cluster-databases` is 1."""
DATABASES_IN_EFFECT: Final = 1 << 33
"""The node knows that every member has had several databases."""
KNOWS_UNCERTAIN: Final = 1 << 34
"""As the source of a MIGRATE, the node knows that its target may have stored a key despite UNCERTAIN."""
JOIN_KEYS: Final = 1 << 35
"""The node proves passwords by their join keys, and presents its own key over TLS too."""
GROWTH: Final = 1 << 36
"""The node knows whole and spread databases, and lets a cluster grow from one shard."""
NEWER_TYPES: Final = 1 << 37
"""The node can hold the value types that 2.0 lacks (cluster/server/newer_types.py)."""
ALL_CAPABILITIES: Final = (
    RELEASE_2_0 | AUTO_ACKS_IN_EFFECT | KNOWS_UNCERTAIN | JOIN_KEYS | GROWTH | NEWER_TYPES
)
"""What every node of this release advertises."""


def is_too_old(capabilities: int) -> bool:
    return capabilities & RELEASE_2_0 != RELEASE_2_0
