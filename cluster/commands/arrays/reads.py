"""The commands that return an array's elements and sizes."""

from __future__ import annotations

from starling.cluster.commands.arrays.access import (
    add_index,
    elements_at,
    index_reply,
    parse_index,
    parse_limit,
    wrong_arity,
)
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import NO_SUCH_KEY, SYNTAX, CommandError
from starling.cluster.store.arrays.elements import INDEX_MAX, Elements
from starling.cluster.store.arrays.slices import CAPACITY, count_of, is_dense
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import MapReply, Reply

_WIDTH_MAX = 1_000_000
_INDEX_MAX = INDEX_MAX


def arget(ctx: Context, key: bytes, index_text: bytes) -> Reply:
    elements = elements_at(ctx, key)
    index = parse_index(index_text)
    return None if elements is None else elements.get(index)


def armget(ctx: Context, key: bytes, *indexes: bytes) -> Reply:
    return _get_each(elements_at(ctx, key), indexes)


def _get_each(elements: Elements | None, indexes: tuple[bytes, ...]) -> Reply:
    values: list[Reply] = []
    for text in indexes:
        index = parse_index(text)
        values.append(None if elements is None else elements.get(index))
    return values


def arlen(ctx: Context, key: bytes) -> Reply:
    elements = elements_at(ctx, key)
    return 0 if elements is None else index_reply(elements.length())


def arcount(ctx: Context, key: bytes) -> Reply:
    elements = elements_at(ctx, key)
    return 0 if elements is None else elements.count


def arnext(ctx: Context, key: bytes) -> Reply:
    elements = elements_at(ctx, key)
    if elements is None:
        return 0
    return None if elements.cursor > _INDEX_MAX else index_reply(elements.cursor)


def argetrange(ctx: Context, key: bytes, start_text: bytes, end_text: bytes) -> Reply:
    start, end = parse_index(start_text), parse_index(end_text)
    elements, width = elements_at(ctx, key), max(start, end) - min(start, end) + 1
    if width > _WIDTH_MAX:
        raise CommandError(f"ERR range exceeds maximum of {_WIDTH_MAX} items")
    out = ctx.reply()
    out.array(width)
    _add_range(out, Elements() if elements is None else elements, min(start, end), width, start > end)
    return out.finish()


def _add_range(out: ReplyBuilder, elements: Elements, low: int, width: int, descends: bool) -> None:
    """Adds a value or a null for each of `width` indexes."""
    high, added = low + width - 1 if width else 0, 0
    walk = elements.walk(high, low) if descends else elements.walk(low, high)
    while added < width:
        is_found = walk.advance()
        position = width if not is_found else high - walk.index if descends else walk.index - low
        while added < position:
            out.null()
            added += 1
        if is_found:
            walk.reply(out)
            added += 1


def arlastitems(ctx: Context, key: bytes, count: bytes, *args: bytes) -> Reply:
    return _last_items(ctx, key, count, args)


def _last_items(ctx: Context, key: bytes, count_text: bytes, args: tuple[bytes, ...]) -> Reply:
    """Goes back from the cursor, and continues at the array's end after index 0."""
    wanted = int64(count_text, "ERR invalid COUNT")
    if wanted <= 0:
        return []
    if len(args) > 1:
        raise wrong_arity(ctx)
    if args and not is_option(args[0], b"rev"):
        raise CommandError(SYNTAX)
    elements = elements_at(ctx, key)
    if elements is None:
        return []
    count, length, descends = min(wanted, elements.count), elements.length(), len(args) == 1
    cursor = elements.cursor or length
    recent = min(count, cursor)
    wrapped = count - recent
    out = ctx.reply()
    out.array(count)
    if descends:
        _add_range(out, elements, cursor - recent, recent, descends)
    _add_range(out, elements, length - wrapped, wrapped, descends)
    if not descends:
        _add_range(out, elements, cursor - recent, recent, descends)
    return out.finish()


def arscan(ctx: Context, key: bytes, start: bytes, end: bytes, *args: bytes) -> Reply:
    return _scan(ctx, key, parse_index(start), parse_index(end), args)


def _scan(ctx: Context, key: bytes, start: int, end: int, args: tuple[bytes, ...]) -> Reply:
    if args and len(args) != 2:
        raise wrong_arity(ctx)
    if args and not is_option(args[0], b"limit"):
        raise CommandError(SYNTAX)
    limit = parse_limit(args[1]) if args else -1
    elements = elements_at(ctx, key)
    if elements is None:
        return []
    out, walk, count = ctx.reply(), elements.walk(start, end), 0
    mark = out.begin_array()
    while count != limit and walk.advance():
        out.array(2)
        add_index(out, walk.index)
        walk.reply(out)
        count += 1
    out.end_array(mark, count)
    return out.finish()


def arinfo(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _info(ctx, key, args)


def _info(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    """The fields about slices describe Starling's own, which have a flat directory and no empty positions."""
    if len(args) > 1 or (args and not is_option(args[0], b"full")):
        raise CommandError(SYNTAX)
    elements = elements_at(ctx, key)
    if elements is None:
        raise CommandError(NO_SUCH_KEY)
    slices, cursor = len(elements.slices), 0 if elements.cursor > _INDEX_MAX else elements.cursor
    fields: list[Reply] = [
        b"count", elements.count, b"len", index_reply(elements.length()),
        b"next-insert-index", index_reply(cursor), b"slices", slices, b"directory-size", slices,
        b"super-dir-entries", 0, b"slice-size", CAPACITY,
    ]  # fmt: skip
    if args:
        dense, dense_elements = slices, elements.count
        for part in elements.slices if elements.count != elements.length() else ():
            if not is_dense(part):
                dense, dense_elements = dense - 1, dense_elements - count_of(part)
        fields += [
            b"dense-slices", dense, b"sparse-slices", slices - dense,
            b"avg-dense-size", float(dense_elements) / max(dense, 1), b"avg-dense-fill", float(dense > 0),
            b"avg-sparse-size", float(elements.count - dense_elements) / max(slices - dense, 1),
        ]  # fmt: skip
    return MapReply(fields)
