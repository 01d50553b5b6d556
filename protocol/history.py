"""Finds the offset from which a replica can continue with a primary's stream.

A node's *history* is a Position whose ancestors are the earlier ids of the very same stream. Only one primary
ever writes under an id, and never after a restart. So two streams are equal as far as both have a common id.
A replica can continue from that point if it has no write beyond it. Anything else there, such as a PING, it
gives up.

Equal streams mean equal data only under equal *tokens*. Any change outside the stream replaces the token,
and snapshots and AOF checkpoints carry it with the data. Every resync that Redis lacks requires equal tokens.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from starling.protocol.position import Ancestors, Position, parse_position

OFFER_CAPABILITY: Final = b"history:"
"""Starts the `REPLCONF capa` argument with an Offer. Other servers ignore it."""
KEPT_CAPABILITY: Final = b"keeps:"
"""Starts the `REPLCONF capa` argument with KeptData."""
TOKEN_FIELD: Final = b"repl-token"
FIRST_TOKEN: Final = b"0"
"""The token before any change outside the stream. It is assumed for a peer that has no tokens."""
NO_TOKEN: Final = b"-"
"""Matches no token, not even itself."""
TOKEN: Final = re.compile(rb"[0-9a-f]{1,16}")
_OFFER: Final = re.compile(rb"(\d{1,18})/([^/]+)/([01])/(.*)")


class Offer(NamedTuple):
    """A replica's history, and the offset after its last write."""

    history: Position
    data_offset: int
    token: bytes = FIRST_TOKEN
    is_from_aof: bool = False
    """The replica has not caught up since it loaded its AOF, after which Redis would need a full sync."""

    def encode(self) -> bytes:
        fields = (self.data_offset, self.token, self.is_from_aof, self.history.encode())
        return OFFER_CAPABILITY + b"%d/%b/%d/%b" % fields

    def common_offset(self, other: Position) -> int:
        """Returns the offset up to which the two streams are equal, or -1."""
        ends = dict(other.lineage)
        common = max((min(end, ends[name]) for name, end in self.history.lineage if name in ends), default=-1)
        return min(common, self.history.offset, other.offset)


def parse_offer(text: bytes) -> Offer | None:
    match = _OFFER.fullmatch(text.removeprefix(OFFER_CAPABILITY))
    return Offer(parse_position(match[4]), int(match[1]), match[2], match[3] == b"1") if match else None


class KeptData(NamedTuple):
    """The data that a standalone replica asks its primary not to overwrite with an unrelated history."""

    position: Position
    is_held: bool
    """A primary has refused to overwrite it before."""

    def encode(self) -> bytes:
        return KEPT_CAPABILITY + b"%d/%b" % (self.is_held, self.position.encode())


def parse_kept(text: bytes) -> KeptData | None:
    flag, _, encoded = text.removeprefix(KEPT_CAPABILITY).partition(b"/")
    position = parse_position(encoded)
    return KeptData(position, flag == b"1") if position.id else None


def up_to(ancestors: Ancestors, offset: int) -> Ancestors:
    """Returns the ancestors of a stream's first `offset` bytes."""
    return tuple((name, min(end, offset)) for name, end in ancestors)
