"""Keeps a scan from skipping elements when another node, or the same after a restart, gets its cursor.

A position means something only in the process that returned it, because every copy of the data has its own
order. So a cursor also has a fingerprint of that order, and a scan with another one begins again.

A client that spreads its reads over several nodes would then never finish. So a node first returns a foreign
cursor with an empty page, and counts that in the cursor. It takes the scan over only if the node that began
it has got none of 31 calls in a row.

From the high bits down, a cursor has the position, the fingerprint, the position's size class and that count.
A larger position leaves fewer bits to the fingerprint, because node-redis 4 parses a cursor as a double.
"""

from __future__ import annotations

from array import array
from typing import Final

from starling.protocol.keyslot import SLOTS

KEY_BITS: Final = 19
"""The size of the fingerprint with up to 13 bits of position, in SCAN, whose cursor also has a slot."""
MEMBER_BITS: Final = 26
"""The same for the scan of a collection."""
_MISSES_MAX: Final = 31
_MISS_BITS: Final = 5
_LOW_BITS: Final = 7
_RELOAD_STEP: Final = 0x9E37_79B1
"""It is odd, so a reload changes every fingerprint, however short."""


class ScanCursors:
    def __init__(self, run_id: str) -> None:
        self._order = int(run_id[:8], 16)
        self._moves = array("H", bytes(2 * SLOTS))

    def data_loaded(self) -> None:
        self._order = (self._order + _RELOAD_STEP) & 0xFFFF_FFFF

    def slot_moved(self, slot: int) -> None:
        """Keys that return to this node have another order than when they left."""
        self._moves[slot] = (self._moves[slot] + 1) & 0xFFFF

    def fingerprint(self, slot: int) -> int:
        moves = self._moves[slot]
        return self._order + moves

    def cursor(self, slot: int, position: int, bits: int) -> int:
        """Position 0 stands for both ends of a scan."""
        if not position:
            return 0
        size, one = 0, 1
        while size < 3 and position >> (13 + 4 * size):
            size += 1
        bits -= 4 * size
        fingerprint = self.fingerprint(slot) & ((one << bits) - 1)
        return ((position << bits | fingerprint) << 2 | size) << _MISS_BITS

    def position(self, slot: int, cursor: int, bits: int) -> int:
        """Returns where to go on, which is 0 for a foreign cursor."""
        bits -= 4 * (cursor >> _MISS_BITS & 3)
        rest, one = cursor >> _LOW_BITS, 1
        return 0 if (rest ^ self.fingerprint(slot)) & ((one << bits) - 1) else rest >> bits


def awaits_other_node(cursor: int, position: int) -> bool:
    """Returns whether to reply with `cursor` + 1 and no elements, unless one step would finish the scan."""
    return not position and cursor >> _LOW_BITS != 0 and cursor & _MISSES_MAX != _MISSES_MAX
