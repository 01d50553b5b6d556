"""BF.SCANDUMP and BF.LOADCHUNK, which copy a filter in chunks.

The first chunk has the headers. The iterator that goes with another is 1 plus the offset of its end.
"""

from __future__ import annotations

from starling.cluster.commands.bloom.access import NOT_FOUND, existing, store_empty
from starling.cluster.commands.tokens import int64
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.bloom.membership import locate
from starling.cluster.store.bloom.value_type import BloomFilter, parse_headers
from starling.protocol.resp.types import OK, Reply

_CHUNK_BYTES = 16 << 20
_BAD_DATA = "ERR received bad data"


def bf_scandump(ctx: Context, key: bytes, text: bytes) -> Reply:
    return _scan(ctx, key, text)


def bf_loadchunk(ctx: Context, key: bytes, text: bytes, chunk: bytes) -> Reply:
    return _load(ctx, key, text, chunk)


def _scan(ctx: Context, key: bytes, text: bytes) -> Reply:
    bloom = existing(ctx, key)
    iterator = int64(text, "Second argument must be numeric")
    if not iterator:
        return [1, bloom.headers()]
    chunk = bloom.chunk(iterator - 1, _CHUNK_BYTES) if iterator > 0 else b""
    return [iterator + len(chunk) if chunk else 0, chunk]


def _load(ctx: Context, key: bytes, text: bytes, chunk: bytes) -> Reply:
    iterator = int64(text, "ERR Second argument must be numeric")
    bloom = ctx.db.typed_for_write(key, BloomFilter)
    if bloom is None:
        if iterator != 1:
            raise CommandError(NOT_FOUND)
        if (plan := parse_headers(chunk)) is None:
            raise CommandError(_BAD_DATA)
        store_empty(ctx, key, plan)
    else:
        if iterator < max(len(chunk), 1):
            raise CommandError(_BAD_DATA)
        start, end = locate(bloom.root, iterator - 1 - len(chunk))
        if not end:
            raise CommandError("ERR invalid offset - no link found")
        if start + len(chunk) > end:
            raise CommandError("ERR invalid chunk - Too big for current filter")
        bloom.root[start : start + len(chunk)] = chunk
    ctx.changed(key, b"bf.loadchunk")
    return OK
