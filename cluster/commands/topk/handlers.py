"""The handlers of the TOPK commands."""

from __future__ import annotations

from starling.cluster.commands.allocations import check_allocation
from starling.cluster.commands.arguments import float64
from starling.cluster.commands.bloom.common import (
    info_reply,
    is_client,
    parse_depth,
    titles,
    wrong_arity,
    zeroed,
)
from starling.cluster.commands.new_values import create_key
from starling.cluster.commands.tokens import int64_between
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.cms.cells import cell
from starling.cluster.store.topk.ranking import Ranking
from starling.cluster.store.topk.value_type import ENTRY_BYTES, TopK
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import OK, Reply

_WIDTH, _DEPTH, _DECAY = 8, 7, 0.9
_SIZE_MAX, _INCREMENT_MAX = 0xFFFFFFFF, 100_000
_BAD_DECAY = "TopK: invalid decay value. must be '<= 1' & '> 0'"
_BAD_INCREMENT = "TopK: increment must be an integer greater or equal to 0 and smaller or equal to 100,000"
_TITLES = titles(b"k", b"width", b"depth", b"decay")


def topk_reserve(ctx: Context, key: bytes, size_text: bytes, *args: bytes) -> Reply:
    return _reserve(ctx, key, size_text, args)


def topk_add(ctx: Context, key: bytes, *items: bytes) -> Reply:
    return _add(ctx, key, items)


def topk_incrby(ctx: Context, key: bytes, *pairs: bytes) -> Reply:
    return _incrby(ctx, key, pairs)


def topk_query(ctx: Context, key: bytes, *items: bytes) -> Reply:
    return _look_up(ctx, key, items, counts=False)


def topk_count(ctx: Context, key: bytes, *items: bytes) -> Reply:
    return _look_up(ctx, key, items, counts=True)


def topk_list(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _list(ctx, key, args)


def topk_info(ctx: Context, key: bytes) -> Reply:
    ranking = _content(ctx.db.typed(key, TopK))
    return info_reply(ctx, _TITLES, [len(ranking.items), ranking.width, ranking.depth, ranking.decay])


def _reserve(ctx: Context, key: bytes, size_text: bytes, args: tuple[bytes, ...]) -> Reply:
    if len(args) not in (0, 3):
        raise wrong_arity(ctx)
    if ctx.db.lookup_for_write(key) is not None:
        raise CommandError("TopK: key already exists")
    size, width, depth, decay = _size(ctx, size_text, "TopK: invalid k"), _WIDTH, _DEPTH, _DECAY
    if args:
        width = _size(ctx, args[0], "TopK: invalid width")
        depth = parse_depth(ctx, args[1], "TopK: invalid depth") & _SIZE_MAX
        decay = float64(args[2], _BAD_DECAY)
        if not 0 < decay <= 1:
            raise CommandError(_BAD_DECAY)
    # The limit covers the saved form, which is larger, so that RESTORE accepts what DUMP returns.
    check_allocation(ctx, 8 * width * depth + (ENTRY_BYTES - 7) * size, 8 * size)
    buckets, heap = zeroed(ctx, 8 * size, [8 * width * depth, 8 * size])
    create_key(ctx, key, TopK(Ranking(width, decay, buckets, heap, [None] * size)))
    ctx.changed(key, b"topk.reserve")
    return OK


def _add(ctx: Context, key: bytes, items: tuple[bytes, ...]) -> Reply:
    ranking = _content(ctx.db.typed_for_write(key, TopK))
    expelled: list[Reply] = []
    for at in range(len(items)):
        expelled.append(ranking.add(items[at], 1))
        if at & 255 == 255:
            handle_signals()
    ctx.changed(key, b"topk.add", len(items))
    return expelled


def _incrby(ctx: Context, key: bytes, pairs: tuple[bytes, ...]) -> Reply:
    if len(pairs) & 1:
        raise wrong_arity(ctx)
    ranking = _content(ctx.db.typed_for_write(key, TopK))
    amounts: list[int] = []
    try:
        for at in range(1, len(pairs), 2):
            amounts.append(int64_between(pairs[at], 0, _INCREMENT_MAX, _BAD_INCREMENT))  # noqa: PERF401
    except CommandError:
        if is_client(ctx):  # RedisBloom applies the increments before the invalid one, and replicates all.
            raise
    expelled: list[Reply] = []
    for at in range(len(amounts)):
        expelled.append(ranking.add(pairs[2 * at], amounts[at]))
        if at & 15 == 15:
            handle_signals()
    ctx.changed(key, b"topk.incrby", len(pairs) >> 1)
    return expelled


def _list(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    """Like RedisBloom, it accepts any prefix of WITHCOUNT."""
    if len(args) > 1:
        raise wrong_arity(ctx)
    if args and not b"withcount".startswith(args[0].lower()):
        raise CommandError("WITHCOUNT keyword expected")
    ranking, reply = _content(ctx.db.typed(key, TopK)), ctx.reply()
    positions = ranking.ranked()
    reply.array(len(positions) * (1 + len(args)))
    for at in positions:
        reply.value(ranking.items[at])
        if args:
            reply.integer(cell(ranking.heap, 2 * at + 1))
        if at & 4095 == 4095:
            handle_signals()
    return reply.finish()


def _content(sketch: TopK | None) -> Ranking:
    if sketch is None:
        raise CommandError("TopK: key does not exist")
    return sketch.root


def _size(ctx: Context, text: bytes, message: str) -> int:
    """RedisBloom keeps only the low 32 bits, and replicates the request as it was."""
    size = int64_between(text, 1, _SIZE_MAX if is_client(ctx) else 0x7FFFFFFFFFFFFFFF, message) & _SIZE_MAX
    if not size:
        raise CommandError(message)
    return size


def _look_up(ctx: Context, key: bytes, items: tuple[bytes, ...], counts: bool) -> Reply:
    ranking = _content(ctx.db.typed(key, TopK))
    replies: list[Reply] = []
    for at in range(len(items)):
        if counts:
            replies.append(ranking.count(items[at]))
        else:
            replies.append(ranking.contains(items[at]))
        if at & 255 == 255:
            handle_signals()
    return replies
