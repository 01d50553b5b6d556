"""The handlers of the CMS commands."""

from __future__ import annotations

from math import ceil, log2, log10
from struct import Struct

from starling.cluster.commands.arguments import float64
from starling.cluster.commands.bloom.common import info_reply, parse_depth, titles, wrong_arity, zeroed
from starling.cluster.commands.new_values import create_key
from starling.cluster.commands.tokens import int64, int64_between, is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.cms.counters import Counters
from starling.cluster.store.cms.value_type import CountMinSketch
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import OK, ErrorReply, Reply

_OVERFLOW = ErrorReply(b"CMS: INCRBY overflow")
_TITLES = titles(b"width", b"depth", b"count")
_FLOAT = Struct("f")


def cms_initbydim(ctx: Context, key: bytes, width_text: bytes, depth_text: bytes) -> Reply:
    _check_missing(ctx, key)
    width = int64_between(width_text, 1, 0x7FFFFFFFFFFFFFFF, "CMS: invalid width")
    return _create(ctx, key, width, parse_depth(ctx, depth_text, "CMS: invalid depth"))


def cms_initbyprob(ctx: Context, key: bytes, error_text: bytes, probability_text: bytes) -> Reply:
    _check_missing(ctx, key)
    width = ceil(min(2 / _fraction(error_text, "CMS: invalid overestimation value"), 1e18))
    depth = _depth_for(_fraction(probability_text, "CMS: invalid prob value"))
    _create(ctx, key, width, depth)
    if ctx.propagates():  # The logarithms of another C library could give another depth.
        ctx.propagate_as([b"CMS.INITBYDIM", key, b"%d" % width, b"%d" % depth])
    return OK


def cms_incrby(ctx: Context, key: bytes, *pairs: bytes) -> Reply:
    return _incrby(ctx, key, pairs)


def cms_query(ctx: Context, key: bytes, *items: bytes) -> Reply:
    return _query(ctx, key, items)


def cms_merge(ctx: Context, key: bytes, count_text: bytes, *args: bytes) -> Reply:
    return _merge(ctx, key, count_text, args)


def cms_info(ctx: Context, key: bytes) -> Reply:
    counters = _content(ctx.db.typed(key, CountMinSketch))
    return info_reply(ctx, _TITLES, [counters.width, counters.depth, counters.total])


def _incrby(ctx: Context, key: bytes, pairs: tuple[bytes, ...]) -> Reply:
    if len(pairs) & 1:
        raise wrong_arity(ctx)
    counters = _content(ctx.db.typed_for_write(key, CountMinSketch))
    for at in range(1, len(pairs), 2):
        if int64(pairs[at], "CMS: Cannot parse number") < 0:
            raise CommandError("CMS: Number cannot be negative")
    reply = ctx.reply()
    reply.array(len(pairs) >> 1)
    for at in range(0, len(pairs), 2):
        count = counters.add(pairs[at], int64(pairs[at + 1]))
        if count < 0:
            reply.value(_OVERFLOW)
        else:
            reply.integer(count)
        if at & 1023 == 1022:
            handle_signals()
    ctx.changed(key, b"cms.incrby", len(pairs) >> 1)
    return reply.finish()


def _query(ctx: Context, key: bytes, items: tuple[bytes, ...]) -> Reply:
    counters, reply = _content(ctx.db.typed(key, CountMinSketch)), ctx.reply()
    reply.array(len(items))
    for at in range(len(items)):
        reply.integer(counters.count(items[at]))
        if at & 511 == 511:
            handle_signals()
    return reply.finish()


def _merge(ctx: Context, key: bytes, count_text: bytes, args: tuple[bytes, ...]) -> Reply:
    # With an invalid number of keys, no key has been checked against the ACL rules, so none may be read.
    count = _source_count(count_text, args)
    target = _content(ctx.db.typed_for_write(key, CountMinSketch))
    weights: dict[Counters, int] = {}  # A source that is named many times is still read only once.
    for at in range(count):
        weight = int64(args[count + 1 + at], "CMS: invalid weight value") if len(args) > count else 1
        source = _content(ctx.db.typed(args[at], CountMinSketch))
        if source.width != target.width or source.depth != target.depth:
            raise CommandError("CMS: width/depth is not equal")
        weights[source] = weights.get(source, 0) + weight
    if not target.merge(weights):
        raise CommandError("CMS: MERGE overflow")
    ctx.changed(key, b"cms.merge")
    return OK


def _content(sketch: CountMinSketch | None) -> Counters:
    if sketch is None:
        raise CommandError("CMS: key does not exist")
    return sketch.root


def _check_missing(ctx: Context, key: bytes) -> None:
    if ctx.db.lookup_for_write(key) is not None:
        raise CommandError("CMS: key already exists")


def _create(ctx: Context, key: bytes, width: int, depth: int) -> Reply:
    create_key(ctx, key, CountMinSketch(Counters(width, depth, 0, zeroed(ctx, 0, [4 * width * depth])[0])))
    ctx.changed(key, b"cms.init")
    return OK


def _fraction(text: bytes, message: str) -> float:
    value = float64(text, message)
    if not 0 < value < 1:
        raise CommandError(message)
    return value


def _depth_for(probability: float) -> int:
    """RedisBloom computes it in single precision, which matters at powers of two and fails near 0 and 1."""
    rounded = _single(probability)
    if not 0 < rounded < 1:
        return ceil(-log2(probability))
    return ceil(_single(_single(log10(rounded)) / _single(log10(0.5))))


def _single(value: float) -> float:
    rounded: float = _FLOAT.unpack(_FLOAT.pack(value))[0]
    return rounded


def _source_count(text: bytes, args: tuple[bytes, ...]) -> int:
    count = int64(text, "CMS: invalid numkeys")
    if count < 1:
        raise CommandError("CMS: Number of keys must be positive")
    if count == len(args) or (len(args) - count - 1 == count and is_option(args[count], b"weights")):
        return count
    has_weights = b"weights" in [each.lower() for each in args]
    raise CommandError("CMS: wrong number of keys/weights" if has_weights else "CMS: wrong number of keys")
