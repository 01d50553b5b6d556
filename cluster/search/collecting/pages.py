"""The frame and limits of a reply to FT.SEARCH, and the format of a shard's part of it.

A part is a header, and then blocks of rows in the order of the request. A block is a RESP array with three
strings for each row: its rank, its rank by distance if the query is a KNN, and its encoded result if loaded.
A node without an index uses this module too.
"""

from __future__ import annotations

from math import inf
from struct import Struct
from typing import Any, NamedTuple

from starling.cluster.search.integers import EXACT_LIMIT
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.reader import ProtocolError, ReplyReader

RESULTS_MAX = 1_000_000
REPLY_BYTES_MAX = 512 << 20
DAMAGED = "ERR A shard sent a damaged part of the result"

HEADER = Struct("<6Q?")
WINDOW = Struct("<2Q")
"""The task of a shard: the start and the end of the rows that it must load. Without it, the shard chooses."""

_RESP2_START = b"*%d\r\n:%d\r\n"
_RESP3_START = (
    b"%%5\r\n+attributes\r\n*0\r\n+total_results\r\n:%d\r\n+format\r\n+STRING\r\n+results\r\n*%d\r\n"
)
_RESP3_END = b"+warning\r\n*0\r\n"
_pack_number = Struct(">Bd").pack
_INVERTED = bytes(range(255, -1, -1))
_ERROR_BYTES, _ERROR_BIAS = 10, 1 << 79


class Header(NamedTuple):
    """Has all that the merge needs of the request. Later releases may append to it."""

    total: int
    blocks: int
    offset: int
    limit: int
    nearest: int
    """The k of a KNN, or 0."""
    width: int
    """The number of items in a RESP2 result."""
    is_descending: bool


def header_of(chunks: list[bytes]) -> Header:
    if chunks and len(chunks[0]) >= HEADER.size:
        header = Header._make(HEADER.unpack_from(chunks[0]))
        if header.blocks == len(chunks) - 1:
            return header
    raise CommandError(DAMAGED)


def strings_of(block: bytes) -> list[bytes]:
    reader = ReplyReader()
    strings: Any
    try:
        reader.feed(block)
        [strings] = reader.replies()
    except (ProtocolError, ValueError):
        raise CommandError(DAMAGED) from None
    if type(strings) is not list or len(strings) % 3 or [1 for each in strings if type(each) is not bytes]:
        raise CommandError(DAMAGED)
    return strings


def rank_of(value: Any, key: bytes, is_descending: bool) -> bytes:
    """Returns a string that sorts as sorting.py sorts the document. NaN counts as no value."""
    if value is None or value != value:
        return (b"\0" if is_descending else b"\xff") + key
    if isinstance(value, bytes):
        return b"\x80" + value.replace(b"\0", b"\0\1") + b"\0\0" + key
    size = abs(value)
    packed = _pack_number(0x80, size)
    if EXACT_LIMIT <= size < inf:  # The rounding error orders the integers that share a double.
        packed += (int(size) - int(float(size)) + _ERROR_BIAS).to_bytes(_ERROR_BYTES)
    return (packed.translate(_INVERTED) if value < 0 else packed) + key


def reply_start(total: int, results: int, width: int, protocol: int) -> bytes:
    return _RESP2_START % (1 + results * width, total) if protocol == 2 else _RESP3_START % (total, results)


def reply_end(protocol: int) -> bytes:
    return b"" if protocol == 2 else _RESP3_END


def check_size(size_bytes: int) -> None:
    if size_bytes > REPLY_BYTES_MAX:
        raise CommandError(
            f"ERR The reply would exceed {REPLY_BYTES_MAX >> 20} MB. Ask for less with LIMIT or RETURN"
        )


def check_tags(count: int) -> None:
    if count > RESULTS_MAX:
        raise CommandError(f"ERR The field has more than {RESULTS_MAX} tags")
