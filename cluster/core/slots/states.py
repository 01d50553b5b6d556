"""The state of an open slot, as a primary replicates it."""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple


class MarkKind(StrEnum):
    MIGRATING = "migrating"
    """Missing keys are on the other node. The mark lasts until the primary stops claiming the slot."""
    IMPORTING = "importing"
    """Requests with ASKING are served here."""
    ACCEPTED = "accepted"
    """Still importing, but SETSLOT NODE has assigned the slot to this shard, which must now claim it."""


class SlotMark(NamedTuple):
    """The replicated state of an open slot. `node_id` is the primary on the other side of the migration."""

    kind: MarkKind
    node_id: str
