"""The commands that change an array. Each checks all its arguments before its first change."""

from __future__ import annotations

from starling.cluster.commands.arrays.access import index_reply, parse_cursor, parse_index, wrong_arity
from starling.cluster.commands.new_values import create_key
from starling.cluster.commands.tokens import int64
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.arrays.elements import INDEX_MAX, Elements
from starling.cluster.store.arrays.value_type import Array
from starling.protocol.resp.types import Reply

_INDEX_MAX = INDEX_MAX


def _existing(ctx: Context, key: bytes) -> Elements | None:
    array = ctx.db.typed_for_write(key, Array)
    return None if array is None else array.root


def _array(ctx: Context, key: bytes) -> Array:
    array = ctx.db.typed_for_write(key, Array)
    if array is None:
        array = Array()
        create_key(ctx, key, array)
        ctx.server.replication.note_new_value(array)
    return array


def _check_indexes(args: tuple[bytes, ...], step: int) -> None:
    at = 0
    while at < len(args):
        parse_index(args[at])
        at += step


def arset(ctx: Context, key: bytes, index: bytes, *values: bytes) -> Reply:
    return _set(ctx, key, parse_index(index), values)


def _set(ctx: Context, key: bytes, index: int, values: tuple[bytes, ...]) -> Reply:
    more = len(values) - 1
    if more > _INDEX_MAX - index:
        raise CommandError("ERR array index overflow")
    elements, added = _array(ctx, key).root, 0
    for value in values:
        added += elements.put(index, value)
        index += 1
    ctx.changed(key, b"arset", len(values))
    return added


def armset(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _set_each(ctx, key, args)


def _set_each(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    if len(args) & 1:
        raise wrong_arity(ctx)
    _check_indexes(args, 2)
    elements, added = _array(ctx, key).root, 0
    for at in range(0, len(args), 2):
        added += elements.put(parse_index(args[at]), args[at + 1])
    ctx.changed(key, b"armset", len(args) >> 1)
    return added


def arinsert(ctx: Context, key: bytes, *values: bytes) -> Reply:
    return _insert(ctx, key, values)


def _insert(ctx: Context, key: bytes, values: tuple[bytes, ...]) -> Reply:
    elements, count = _array(ctx, key).root, len(values)
    if count > _INDEX_MAX + 1 - elements.cursor:
        raise CommandError("ERR insert index overflow")
    for value in values:
        elements.put(elements.cursor, value)
        elements.cursor += 1
    ctx.changed(key, b"arinsert", count)
    return index_reply(elements.cursor - 1)


def arring(ctx: Context, key: bytes, size: bytes, *values: bytes) -> Reply:
    return _ring(ctx, key, int64(size, "ERR invalid size"), values)


def _ring(ctx: Context, key: bytes, wanted_size: int, values: tuple[bytes, ...]) -> Reply:
    if wanted_size <= 0:
        raise CommandError("ERR size must be positive")
    array, size = _array(ctx, key), wanted_size
    elements = array.root
    array.root = elements = elements.for_ring(size)
    for value in values:
        index = elements.cursor % size
        elements.put(index, value)
        elements.cursor = index + 1
    ctx.changed(key, b"arring", len(values))
    return elements.cursor - 1


def arseek(ctx: Context, key: bytes, index: bytes) -> Reply:
    cursor, elements = parse_cursor(index), _existing(ctx, key)
    if elements is None:
        return 0
    elements.cursor = cursor
    ctx.changed(key, b"arseek")
    return 1


def ardel(ctx: Context, key: bytes, *indexes: bytes) -> Reply:
    return _delete(ctx, key, indexes, 1, b"ardel")


def ardelrange(ctx: Context, key: bytes, *bounds: bytes) -> Reply:
    if len(bounds) & 1:
        raise wrong_arity(ctx)
    return _delete(ctx, key, bounds, 2, b"ardelrange")


def _delete(ctx: Context, key: bytes, args: tuple[bytes, ...], step: int, event: bytes) -> Reply:
    """Each range has `step` arguments."""
    _check_indexes(args, 1)
    elements = _existing(ctx, key)
    if elements is None:
        return 0
    deleted = at = 0
    while at < len(args):
        start, end = parse_index(args[at]), parse_index(args[at + step - 1])
        deleted += elements.delete(min(start, end), max(start, end))
        at += step
    if deleted:
        if not elements.count:
            ctx.db.discard(key)
        ctx.changed(key, event, deleted)
        if not elements.count:
            ctx.changed(key, b"del", 0)
    return deleted
