"""Errors and reasons that reach another process as free text, where they must be recognized.

The sender may be another release, Redis or Valkey, so the wording must not change.
"""

from __future__ import annotations

import re
from typing import Final

LINK_FAILED: Final = "Error condition on socket"
LINK_SILENT: Final = "MASTER timeout"
LINK_TIMED_OUT: Final = "Timeout connecting"
"""How master_link_error in INFO begins if the replica cannot reach its primary."""

_COUNTDOWN: Final = re.compile(r" in \d+ s$")


def is_out_of_memory(error: str) -> bool:
    """Whether an atomic slot migration failed because its source or its target lacked memory."""
    return error.startswith("OOM")


def with_countdown(reason: str, seconds: int) -> str:
    return f"{reason} in {seconds} s"


def without_countdown(reason: str) -> str:
    """Returns the part of the coordinator's reason that stays the same throughout a wait."""
    return _COUNTDOWN.sub("", reason)


def too_few_nodes(shards: int, shard_size: int, limit: int) -> str:
    """Returns the coordinator's refusal of a shape that exceeds its own `limit` on the number of nodes."""
    return f"{shards} shards of {shard_size} nodes each need {shards * shard_size} nodes, not {limit}"


def is_too_few_nodes(refusal: str, limit: int) -> bool:
    return refusal.endswith(f" nodes, not {limit}")
