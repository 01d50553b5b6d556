"""Finds the offset from which a replica can continue with a primary's stream.

A node's *history* is a Position whose ancestors are the earlier ids of the very same stream. Only one primary
ever writes under an id, and never after a restart. So two streams are equal as far as both have a common id.
A replica can continue from that point if it has no write beyond it. Anything else there, such as a PING, it
gives up.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from starling.protocol.position import Ancestors, Position, parse_position

OFFER_CAPABILITY: Final = b"history:"
"""Starts the `REPLCONF capa` argument with an Offer. Other servers and earlier releases ignore it."""
_FROM_AOF: Final = b"aof:"


class Offer(NamedTuple):
    """A replica's history, and the offset after its last write."""

    history: Position
    data_offset: int
    is_from_aof: bool = False
    """The replica has not caught up since it loaded its AOF, after which Redis would need a full sync."""

    def encode(self) -> bytes:
        source = _FROM_AOF if self.is_from_aof else b""
        return b"%b%b%d/%b" % (OFFER_CAPABILITY, source, self.data_offset, self.history.encode())

    def common_offset(self, other: Position) -> int:
        """Returns the offset up to which the two streams are equal, or -1."""
        ends = dict(other.lineage)
        common = max((min(end, ends[name]) for name, end in self.history.lineage if name in ends), default=-1)
        return min(common, self.history.offset, other.offset)


def parse_offer(text: bytes) -> Offer | None:
    head, _, history = text.removeprefix(OFFER_CAPABILITY).partition(b"/")
    digits = head.removeprefix(_FROM_AOF)
    if not digits.isdigit() or len(digits) >= 19:
        return None
    return Offer(parse_position(history), int(digits), head != digits)


def up_to(ancestors: Ancestors, offset: int) -> Ancestors:
    """Returns the ancestors of a stream's first `offset` bytes."""
    return tuple((name, min(end, offset)) for name, end in ancestors)
