"""Finds the hash slot that a key pattern is confined to, for KEYS, SCAN, CLUSTERSCAN and SORT."""

from __future__ import annotations

import re

from starling.protocol.keyslot import key_slot

_WITHIN_ONE_SLOT = re.compile(rb"[^*?[\\{]*\{[^*?[\\}]+\}|[^*?[\\]*\Z")
"""Matches a pattern up to the end of a hash tag that precedes every wildcard, or all of a pattern without
wildcards.
"""


def slot_of_pattern(pattern: bytes) -> int | None:
    """Returns the slot of all keys that can match the pattern, or None if they can be in any slot."""
    fixed = _WITHIN_ONE_SLOT.match(pattern)
    return None if fixed is None else key_slot(fixed[0])
