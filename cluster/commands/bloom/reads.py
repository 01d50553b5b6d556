"""BF.EXISTS, BF.MEXISTS, BF.CARD, BF.INFO and BF.DEBUG."""

from __future__ import annotations

from starling.cluster.commands.bloom.access import existing
from starling.cluster.commands.bloom.common import info_reply, titles, wrong_arity
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.bloom.layout import HASH_64, NONSCALING, header_of, layers_of
from starling.cluster.store.bloom.membership import contains, item_count, totals
from starling.cluster.store.bloom.value_type import BloomFilter
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import MapReply, Reply

_FIELDS = [b"capacity", b"size", b"filters", b"items", b"expansion"]
_TITLES = titles(b"Capacity", b"Size", b"Number of filters", b"Number of items inserted", b"Expansion rate")
_FILTER_BYTES, _LAYER_BYTES = 32, 64
"""What RedisBloom adds to the size for its own structures."""
_LAYER_TEXT = b"bytes:%d bits:%d hashes:%d hashwidth:%d capacity:%d size:%d ratio:%g"


def bf_exists(ctx: Context, key: bytes, item: bytes) -> Reply:
    return _exists(ctx, key, item)


def bf_mexists(ctx: Context, key: bytes, *items: bytes) -> Reply:
    return _each_exists(ctx, key, items)


def bf_card(ctx: Context, key: bytes) -> Reply:
    return _card(ctx, key)


def bf_info(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _info(ctx, key, args)


def bf_debug(ctx: Context, key: bytes) -> Reply:
    return _debug(ctx, key)


def _filter_at(ctx: Context, key: bytes) -> BloomFilter | None:
    """As in RedisBloom 2.8, a key of another type has no items."""
    value = ctx.db.get(key)
    return value if isinstance(value, BloomFilter) else None


def _exists(ctx: Context, key: bytes, item: bytes) -> bool:
    bloom = _filter_at(ctx, key)
    return bloom is not None and contains(bloom.root, item)


def _each_exists(ctx: Context, key: bytes, items: tuple[bytes, ...]) -> list[Reply]:
    bloom = _filter_at(ctx, key)
    replies: list[Reply] = []
    for at in range(len(items)):
        replies.append(bloom is not None and contains(bloom.root, items[at]))
        if at & 1023 == 1023:
            handle_signals()
    return replies


def _card(ctx: Context, key: bytes) -> int:
    bloom = ctx.db.typed(key, BloomFilter)
    return 0 if bloom is None else item_count(bloom.root)


def _info(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    if len(args) > 1:
        raise wrong_arity(ctx)
    data = existing(ctx, key).root
    _, layers, flags, expansion = header_of(data)
    capacity, size = totals(data)
    size += _FILTER_BYTES + layers * _LAYER_BYTES
    values: list[Reply] = [
        capacity,
        size,
        layers,
        item_count(data),
        None if flags & NONSCALING else expansion,
    ]
    if not args:
        return info_reply(ctx, _TITLES, values)
    if args[0].lower() not in _FIELDS:
        raise CommandError("Invalid information value")
    at = _FIELDS.index(args[0].lower())
    return MapReply([_TITLES[2 * at], values[at]]) if ctx.session.protocol == 3 else [values[at]]


def _debug(ctx: Context, key: bytes) -> list[Reply]:
    data = existing(ctx, key).root
    width = 64 if header_of(data).flags & HASH_64 else 32
    lines: list[Reply] = [b"size:%d" % item_count(data)]
    for each, _ in layers_of(data):
        bits = each.bits or each.modulus()
        lines.append(
            _LAYER_TEXT % (each.size, bits, each.hashes, width, each.capacity, each.items, each.error_rate)
        )
    return lines
