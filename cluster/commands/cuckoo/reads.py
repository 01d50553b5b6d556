"""CF.EXISTS, CF.MEXISTS, CF.COUNT, CF.INFO and CF.DEBUG."""

from __future__ import annotations

from starling.cluster.commands.bloom.common import info_reply, titles
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.cuckoo.table import Table
from starling.cluster.store.cuckoo.value_type import CuckooFilter, header_of
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import Reply

_TITLES = titles(
    b"Size", b"Number of buckets", b"Number of filters", b"Number of items inserted",
    b"Number of items deleted", b"Bucket size", b"Expansion rate", b"Max iterations",
)  # fmt: skip
_FILTER_BYTES, _LAYER_BYTES = 40, 16
"""What RedisBloom adds to the size for its own structures."""
_DEBUG_TEXT = b"bktsize:%d buckets:%d items:%d deletes:%d filters:%d max_iterations:%d expansion:%d"


def cf_exists(ctx: Context, key: bytes, item: bytes) -> Reply:
    table = table_in(ctx.db.get(key))
    return table is not None and table.contains(item)


def cf_mexists(ctx: Context, key: bytes, *items: bytes) -> Reply:
    return _mexists(ctx, key, items)


def cf_count(ctx: Context, key: bytes, item: bytes) -> Reply:
    table = table_in(ctx.db.get(key))
    return 0 if table is None else table.count(item)


def cf_info(ctx: Context, key: bytes) -> Reply:
    table = existing(ctx.db.typed(key, CuckooFilter))
    items, buckets, deletions, layers, bucket_size, iterations, expansion = header_of(table)
    size = table.size() + _FILTER_BYTES + len(table.layers) * _LAYER_BYTES
    values: list[Reply] = [size, buckets, layers, items, deletions, bucket_size, expansion, iterations]
    return info_reply(ctx, _TITLES, values)


def cf_debug(ctx: Context, key: bytes) -> Reply:
    table = existing(ctx.db.typed(key, CuckooFilter))
    items, buckets, deletions, layers, bucket_size, iterations, expansion = header_of(table)
    return _DEBUG_TEXT % (bucket_size, buckets, items, deletions, layers, iterations, expansion)


def _mexists(ctx: Context, key: bytes, items: tuple[bytes, ...]) -> Reply:
    table = table_in(ctx.db.get(key))
    replies: list[Reply] = []
    for at in range(len(items)):
        replies.append(table is not None and table.contains(items[at]))
        if at & 63 == 63:
            handle_signals()
    return replies


def table_in(value: object) -> Table | None:
    """For the commands to which, as in RedisBloom 2.8, a key of another type is missing."""
    return value.root if isinstance(value, CuckooFilter) else None


def existing(cuckoo: CuckooFilter | None) -> Table:
    if cuckoo is None:
        raise CommandError("ERR not found")
    return cuckoo.root
