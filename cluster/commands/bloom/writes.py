"""BF.RESERVE, BF.ADD, BF.MADD and BF.INSERT."""

from __future__ import annotations

from functools import lru_cache

from starling.cluster.commands.allocations import allocation_refusal, check_allocation
from starling.cluster.commands.arguments import float64
from starling.cluster.commands.bloom.access import NO_MEMORY, NOT_FOUND, store_empty
from starling.cluster.commands.bloom.common import is_client, wrong_arity
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.bloom.layout import (
    EXACT_SIZE,
    HASH_64,
    LAYER,
    NONSCALING,
    Blueprint,
    Header,
    blueprint,
    header_of,
    new_layer,
    next_layer,
)
from starling.cluster.store.bloom.membership import add, contains, item_count, totals
from starling.cluster.store.bloom.value_type import BloomFilter
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import OK, ErrorReply, Reply

_ERROR_RATE, _CAPACITY, _EXPANSION = 0.01, 100, 2
_EXPANSION_MAX = 0xFFFFFFFF
_FULL = ErrorReply(b"ERR non scaling filter is full")
_NO_LAYER = ErrorReply(b"ERR problem inserting into filter")


def bf_reserve(ctx: Context, key: bytes, error_rate: bytes, capacity: bytes, *args: bytes) -> Reply:
    return _reserve(ctx, key, error_rate, capacity, args)


def bf_add(ctx: Context, key: bytes, item: bytes) -> Reply:
    return _add_one(ctx, key, item)


def bf_madd(ctx: Context, key: bytes, *items: bytes) -> Reply:
    return _add_all(ctx, key, _found_or_default(ctx, key), items, 0)


def bf_insert(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _insert(ctx, key, args)


def _reserve(
    ctx: Context, key: bytes, rate_text: bytes, capacity_text: bytes, args: tuple[bytes, ...]
) -> Reply:
    """Like RedisBloom, it ignores arguments that it does not know."""
    if len(args) > 3:
        raise wrong_arity(ctx)
    error_rate = float64(rate_text, "ERR bad error rate")
    if not 0 < error_rate < 1:
        raise CommandError("ERR (0 < error rate range < 1) ")
    capacity = int64(capacity_text, "ERR bad capacity")
    if capacity < 1:
        raise CommandError("ERR (capacity should be larger than 0)")
    names, expansion = [each.lower() for each in args], _EXPANSION
    scales = b"nonscaling" not in names
    if b"expansion" in names:
        at = names.index(b"expansion") + 1
        if at == len(args):
            raise CommandError("ERR no expansion")
        if not scales and args[at] != b"0" and is_client(ctx):
            raise CommandError("Nonscaling filters cannot expand")
        expansion = int64(args[at], "ERR bad expansion")
        if is_client(ctx) and expansion < 0:
            raise CommandError("ERR expansion should be greater or equal to 1")
        if is_client(ctx) and expansion > _EXPANSION_MAX:
            raise CommandError("ERR bad expansion")
    if ctx.db.typed_for_write(key, BloomFilter) is not None:
        raise CommandError("ERR item exists")
    _create(ctx, key, error_rate, capacity, expansion, scales)
    ctx.changed(key, b"bf.reserve")
    return OK


def _insert(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    """Like RedisBloom, it tells the options apart by their first letters."""
    error_rate, capacity, expansion, scales, creates = _ERROR_RATE, _CAPACITY, _EXPANSION, True, True
    at = 0
    while at < len(args) and not is_option(args[at], b"items"):
        name = args[at].lower()
        if name.startswith(b"i"):
            break
        at += 1
        if name.startswith(b"n"):
            creates, scales = (False, scales) if name[2:3] == b"c" else (creates, False)
            continue
        if not name.startswith((b"c", b"e")):
            raise CommandError("Unknown argument received")
        if at == len(args):
            break
        if name.startswith(b"c"):
            capacity = int64(args[at], "Bad capacity")
        elif name.startswith(b"er"):
            error_rate = float64(args[at], "Bad error rate")
        else:
            expansion = int64(args[at], "Bad expansion")
        at += 1
    if at + 1 >= len(args):
        raise wrong_arity(ctx)
    if not 0 < error_rate < 1 or capacity < 1 or (not 0 <= expansion <= _EXPANSION_MAX and is_client(ctx)):
        raise CommandError("Bad argument received")
    bloom = ctx.db.typed_for_write(key, BloomFilter)
    if bloom is None:
        if not creates:
            raise CommandError(NOT_FOUND)
        bloom = _create(ctx, key, error_rate, capacity, expansion, scales)
    return _add_all(ctx, key, bloom, args, at + 1)


def _create(
    ctx: Context, key: bytes, error_rate: float, capacity: int, expansion: int, scales: bool
) -> BloomFilter:
    return store_empty(ctx, key, _plan(error_rate, capacity, expansion, scales))


@lru_cache(maxsize=64)
def _plan(error_rate: float, capacity: int, expansion: int, scales: bool) -> Blueprint:
    flags = EXACT_SIZE | HASH_64
    if scales and expansion:
        error_rate /= 2  # Each further layer gets half again, so that the rates add up to the wanted one.
    else:
        flags |= NONSCALING
    if not error_rate:
        raise CommandError("ERR could not create filter")
    layer = new_layer(capacity, error_rate, flags)
    if layer.bits >> 64:
        raise CommandError(NO_MEMORY)
    return blueprint(Header(0, 1, flags, expansion & _EXPANSION_MAX), [layer])


def _found_or_default(ctx: Context, key: bytes) -> BloomFilter:
    bloom = ctx.db.typed_for_write(key, BloomFilter)
    return _create(ctx, key, _ERROR_RATE, _CAPACITY, _EXPANSION, scales=True) if bloom is None else bloom


def _add_one(ctx: Context, key: bytes, item: bytes) -> Reply:
    reply = _add(ctx, _found_or_default(ctx, key), item)
    if reply is True:
        ctx.changed(key, b"bf.add")
    elif reply is not False and not is_client(ctx):
        return False  # RedisBloom also replicates the requests that a full filter has refused.
    return reply


def _add_all(ctx: Context, key: bytes, bloom: BloomFilter, args: tuple[bytes, ...], first: int) -> Reply:
    """Adds the arguments from `first` on. As in RedisBloom, the error of a full filter ends the array.

    A lack of memory fails the whole request instead, because scripts take a nested error for a known item.
    """
    count = item_count(bloom.root)  # A filter without items may be new, and its creation must be propagated.
    if count and count + len(args) - first > totals(bloom.root)[0]:
        _check_growth(ctx, bloom, args[first:], count)
    replies: list[Reply] = []
    added = 0
    for at in range(first, len(args)):
        reply = _add(ctx, bloom, args[at])
        replies.append(reply)
        if reply is True:
            added += 1
        elif reply is not False:
            if added:  # A replica has no limits, and would add the remaining items too.
                ctx.propagate_as(ctx.argv[: len(ctx.argv) - len(args) + at])
            break
        if at & 1023 == 1023:
            handle_signals()
    if added:
        ctx.changed(key, b"bf.add", added)
    return replies if not replies or type(reply) is bool or reply is _FULL or reply is _NO_LAYER else reply


def _check_growth(ctx: Context, bloom: BloomFilter, items: tuple[bytes, ...], count: int) -> None:
    """Refuses a request before its first item, since a retry would find the added ones present."""
    layer = None if header_of(bloom.root).flags & NONSCALING else next_layer(bloom.root)
    refusal = layer and allocation_refusal(ctx, len(bloom.root), LAYER.size + layer.size)
    if refusal:
        new = set()
        for item in items:
            handle_signals()
            if not contains(bloom.root, item):
                new.add(item)
        if count + len(new) > totals(bloom.root)[0]:
            raise CommandError(refusal)


def _add(ctx: Context, bloom: BloomFilter, item: bytes) -> Reply:
    """Returns whether the item is new, or an error."""
    outcome = add(bloom.root, item)
    if outcome >= 0:
        return outcome == 1
    if header_of(bloom.root).flags & NONSCALING:
        return _FULL
    layer = next_layer(bloom.root)
    if layer is None:
        return _NO_LAYER
    try:
        check_allocation(ctx, len(bloom.root), LAYER.size + layer.size)
        bloom.grow(layer)
    except CommandError as refusal:
        return refusal.reply
    except (MemoryError, OverflowError):
        return ErrorReply(b"ERR Insufficient memory to expand filter")
    return add(bloom.root, item) == 1
