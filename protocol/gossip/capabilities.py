"""Capabilities: the optional cluster bus features that a node advertises, so that releases can be mixed.

Each is one of 64 bits, and keeps its meaning in all later releases. The next free one is 1 << 35. A node
keeps and ignores the bits of a later release. See docs/internals/gossip.md.
"""

from __future__ import annotations

from typing import Final

RELEASE_1_4: Final = 0x0FFF_F9FF
"""The capabilities of release 1.4, which looks for them one by one."""
AUTO_ACKS: Final = 1 << 28
"""The node has `cluster-write-acks auto`."""
AUTO_ACKS_IN_EFFECT: Final = 1 << 29
"""The node knows that every member has had AUTO_ACKS."""
CLOSED_BUS: Final = 1 << 30
"""The node can authenticate bus links with its own key."""
DATABASES: Final = 1 << 31
"""The node has `cluster-databases`."""
ONE_DATABASE: Final = 1 << 32
"""The node is sharded, and its `cluster-databases` is 1."""
DATABASES_IN_EFFECT: Final = 1 << 33
"""The node knows that every member has had several databases."""
KNOWS_UNCERTAIN: Final = 1 << 34
"""As the source of a MIGRATE, the node knows that its target may have stored a key despite UNCERTAIN."""
ALL_CAPABILITIES: Final = RELEASE_1_4 | AUTO_ACKS | CLOSED_BUS | DATABASES | KNOWS_UNCERTAIN
"""What every node of this release advertises."""


def is_too_old(capabilities: int) -> bool:
    return capabilities & RELEASE_1_4 != RELEASE_1_4
