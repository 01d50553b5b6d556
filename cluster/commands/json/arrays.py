# cython: infer_types=True
"""The commands that change arrays."""

from __future__ import annotations

from starling.cluster.commands.json.access import NOT_AN_INTEGER, no_such_path, parse_value, writing
from starling.cluster.commands.json.replies import add_value, check_resp3, reply_format
from starling.cluster.commands.json.update import Update, begin_update
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.branch import text_of
from starling.cluster.store.json.nodes import children, length, spliced
from starling.cluster.store.json.path import is_legacy
from starling.cluster.store.json.scanning import replaced
from starling.protocol.resp.types import Reply


@writing("JSON.ARRAPPEND", "key path value+")
def json_arrappend(ctx: Context, key: bytes, path: bytes, *values: bytes) -> Reply:
    """Appends values to the arrays at a path."""
    return _insert(ctx, key, path, None, values)


@writing("JSON.ARRINSERT", "key path index:integer value+")
def json_arrinsert(ctx: Context, key: bytes, path: bytes, index: bytes, *values: bytes) -> Reply:
    """Inserts values before an index of the arrays at a path."""
    return _insert(ctx, key, path, int64(index, NOT_AN_INTEGER), values)


@writing("JSON.ARRPOP", "key [element={path [index:integer]}]", flags="WRITE")
def json_arrpop(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Removes and returns an element of the arrays at a path, by default the last."""
    form, has_format = b"", len(args) > 1 and is_option(args[0], b"format")
    if has_format:
        form, args = reply_format(args[1], b"STRINGS"), args[2:]
        check_resp3(ctx)
    path = args[0] if args else b"."
    if form and is_legacy(path):
        raise CommandError("Legacy paths are supported only with FORMAT STRINGS")
    try:
        index = int64(args[1]) if len(args) > 1 else -1
    except CommandError:
        index = -1  # as in Redis
    update = begin_update(ctx, key, path)
    if has_format:  # A replica's link and the AOF speak RESP2, in which FORMAT is an error.
        update.is_portable, update.argv = False, [b"JSON.ARRPOP", key, *args]
    return _pop(update, index, form)


@writing("JSON.ARRTRIM", "key path start:integer stop:integer", flags="WRITE", arity=-5)
def json_arrtrim(ctx: Context, key: bytes, path: bytes, start: bytes, stop: bytes, *_: bytes) -> Reply:
    """Keeps only a range of the arrays at a path."""
    first, last = int64(start, NOT_AN_INTEGER), int64(stop, NOT_AN_INTEGER)
    return _trim(begin_update(ctx, key, path), first, last)


def _insert(ctx: Context, key: bytes, path: bytes, index: int | None, values: tuple[bytes, ...]) -> Reply:
    texts, depth = [], 0
    for value in values:
        parsed = parse_value(ctx, value)
        texts.append(parsed.text)
        depth = max(depth, parsed.depth)
    added = replaced(b"[]", 1, 1, b",".join(texts))
    update = begin_update(ctx, key, path)
    update.require("array", b"" if index is None else b"not an array")
    if update.path.is_legacy and not update.targets:
        raise no_such_path(path, b"not an array")
    for match in update.targets:
        if index is not None and abs(index) > length(match.node):
            raise CommandError("ERR index out of bounds")
    update.check_growth(len(added) * len(update.targets), depth + 1)
    results: list[Reply] = []
    for match in update.targets:
        count = length(match.node) if update.reaches(match) else -1
        at = count if index is None else index + count if index < 0 else index
        if 0 <= at <= count:
            update.replace(match, spliced(match.node, at, at, added, len(texts)))
            results.append(count + len(texts))
        else:
            update.is_portable = False
            results.append(None)
    update.finish(b"json.arrappend" if index is None else b"json.arrinsert")
    return update.reply(results)


def _clamped(index: int, count: int) -> int:
    return max(0, index + count if index < 0 else min(index, count - 1))


def _pop(update: Update, index: int, form: bytes) -> Reply:
    update.require("array", b"not an array")
    results: list[Reply] = []
    for match in update.targets:
        count = length(match.node) if update.reaches(match) else 0
        at = _clamped(index, count)
        results.append(text_of(children(match.node, at, at + 1)[0]) if count else None)
        if count:
            update.replace(match, spliced(match.node, at, at + 1, b"[]", 0))
    update.finish(b"json.arrpop")
    if not form:
        return update.reply(results)
    out = update.ctx.reply()
    out.array(len(update.matches))
    for text in update.by_match(results):
        add_value(out, text if isinstance(text, bytes) else b"null", form)
    return out.finish()


def _trim(update: Update, first: int, last: int) -> Reply:
    update.require("array", b"not an array")
    results: list[Reply] = []
    for match in update.targets:
        if not update.reaches(match):
            results.append(None)
            continue
        node, count = match.node, length(match.node)
        start, stop = (
            _clamped(first, count + 1 if first > 0 else count),
            min(count, _clamped(last, count) + 1),
        )
        if start >= stop:
            node = b"[]"
        else:
            node = spliced(node, stop, count, b"[]", 0) if stop < count else node
            node = spliced(node, 0, start, b"[]", 0) if start else node
        update.replace(match, node)
        results.append(max(0, stop - start))
    update.finish(b"json.arrtrim")
    return update.reply(results)
