"""CF.SCANDUMP and CF.LOADCHUNK, which copy a filter in chunks.

The first chunk is the header. Any other is within one layer. Its iterator is 1 plus the offset of its end.
"""

from __future__ import annotations

from starling.cluster.commands.bloom.common import zeroed
from starling.cluster.commands.cuckoo.reads import existing
from starling.cluster.commands.new_values import create_key
from starling.cluster.commands.tokens import int64
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.cuckoo.value_type import HEADER, CuckooFilter, Header, header_of
from starling.protocol.resp.types import OK, Reply

_CHUNK_BYTES = 16 << 20
_BAD_POSITION = "Invalid position"


def cf_scandump(ctx: Context, key: bytes, text: bytes) -> Reply:
    iterator = int64(text, _BAD_POSITION)
    if iterator < 0:
        raise CommandError(_BAD_POSITION)
    table = existing(ctx.db.typed(key, CuckooFilter))
    if not table.items:  # As in RedisBloom, an empty filter has no chunks.
        return [0, None]
    if not iterator:
        return [1, HEADER.pack(*header_of(table))]
    start = iterator - 1
    for layer in table.layers:
        if start < len(layer):
            # A view saves a copy, but takes longer to make than a short one.
            end = start + _CHUNK_BYTES
            chunk = bytes(memoryview(layer)[start:end] if len(layer) > 4096 else layer[start:])
            return [iterator + len(chunk), chunk]
        start -= len(layer)
    return [0, None]


def cf_loadchunk(ctx: Context, key: bytes, text: bytes, chunk: bytes) -> Reply:
    iterator = int64(text, _BAD_POSITION)
    if not iterator:
        raise CommandError(_BAD_POSITION)
    cuckoo = ctx.db.typed_for_write(key, CuckooFilter)
    if iterator != 1:
        _write(existing(cuckoo).layers, iterator, chunk)
    elif cuckoo is None:
        _create(ctx, key, chunk)
    else:
        raise CommandError("ERR item exists")
    ctx.changed(key, b"cf.loadchunk")
    return OK


def _create(ctx: Context, key: bytes, chunk: bytes) -> None:
    if len(chunk) != HEADER.size:
        raise CommandError("Invalid header")
    header = Header(*HEADER.unpack(chunk))
    if not header.is_valid():
        raise CommandError("Couldn't create filter!")
    create_key(ctx, key, header.filter_with(zeroed(ctx, 0, header.layer_sizes())))


def _write(layers: list[bytearray], iterator: int, chunk: bytes) -> None:
    if 0 < len(chunk) < iterator:
        start = iterator - 1 - len(chunk)
        for layer in layers:
            if 0 <= start <= len(layer) - len(chunk):
                layer[start : start + len(chunk)] = chunk
                return
            start -= len(layer)
    raise CommandError("Couldn't load chunk!")
