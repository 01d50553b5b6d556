"""What the AR commands share: the lookup of an array, and indexes in requests and replies."""

from __future__ import annotations

import re

from starling.cluster.commands.tokens import int64
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.arrays.elements import INDEX_MAX, Elements
from starling.cluster.store.arrays.value_type import Array
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import BigNumber, Reply

_INVALID_INDEX = "ERR invalid array index"
_UNSIGNED = re.compile(rb"\s*+(?:\+?0*(0|[1-9][0-9]{0,19})|-0++)")
"""Redis accepts what strtoull() does."""
_INDEX_MAX = INDEX_MAX


def elements_at(ctx: Context, key: bytes) -> Elements | None:
    array = ctx.db.typed(key, Array)
    return None if array is None else array.root


def parse_cursor(text: bytes) -> int:
    """Returns an index, or the number after the last one."""
    data, size, value = text, len(text), 0
    at = 0
    while at < size < 20 and 48 <= data[at] <= 57:
        value, at = value * 10 + (data[at] - 48), at + 1
    if at == size and size:
        return value
    found = _UNSIGNED.fullmatch(text)
    if found is None or (number := int(found[1] or 0)) > INDEX_MAX + 1:
        raise CommandError(_INVALID_INDEX)
    return number


def parse_index(text: bytes) -> int:
    index = parse_cursor(text)
    if index > _INDEX_MAX:
        raise CommandError(_INVALID_INDEX)
    return index


def parse_limit(text: bytes) -> int:
    limit = int64(text)
    if limit <= 0:
        raise CommandError("ERR LIMIT must be positive")
    return limit


def index_reply(index: int) -> Reply:
    return BigNumber(b"%d" % index) if index >> 63 else index


def add_index(out: ReplyBuilder, index: int) -> None:
    if index >> 63:
        out.value(index_reply(index))
    else:
        out.integer(index)


def wrong_arity(ctx: Context) -> CommandError:
    return CommandError(b"ERR wrong number of arguments for '%b' command" % ctx.argv[0].lower())
