"""The optional bus features that a node can advertise. See docs/internals/gossip.md for the rules."""

from __future__ import annotations

from enum import IntFlag
from typing import Final


class Capability(IntFlag):
    """One bit per feature, up to 64. Append only: a bit keeps its meaning in all later releases.

    Release 41037ec has none. Bits that a later release defines are kept and ignored.
    """

    EXTENSIBLE = 1 << 0
    """The node skips unknown message kinds, fact kinds and trailing fields instead of rejecting the frame."""

    SLOT_FAILOVER = 1 << 1
    """Slots that are being migrated stay open across a failover of the source or the target."""

    RELIABLE_PUBLISH = 1 << 2
    """The node acks and retransmits Pub/Sub messages, and understands fragmented ones and ShardBatch."""


NO_CAPABILITIES: Final = Capability(0)
ALL_CAPABILITIES: Final = ~NO_CAPABILITIES
"""The capabilities that this release advertises."""
