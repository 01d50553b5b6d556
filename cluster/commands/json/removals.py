# cython: infer_types=True
"""The commands that remove values: JSON.DEL, JSON.FORGET and JSON.CLEAR."""

from __future__ import annotations

from heapq import merge

from starling.cluster.commands.json.access import lookup, writing
from starling.cluster.commands.json.update import Update, begin_update, new_update
from starling.cluster.server.context import Context
from starling.cluster.store.json.branch import Node, size_of, text_of
from starling.cluster.store.json.document import Match
from starling.cluster.store.json.nodes import is_container, kind_of
from starling.cluster.store.json.path import is_root
from starling.cluster.store.json.scalars import number_of, unquoted
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import Reply


@writing("JSON.DEL", "key [path]", flags="WRITE")
@writing("JSON.FORGET", "key [path]", flags="WRITE")
def json_del(ctx: Context, key: bytes, path: bytes = b".", *_: bytes) -> Reply:
    """Deletes the values at a path, or the key for the root."""
    return _delete(ctx, key, path)


@writing("JSON.CLEAR", "key [path]", flags="WRITE")
def json_clear(ctx: Context, key: bytes, path: bytes = b".", *_: bytes) -> Reply:
    """Empties the arrays and objects at a path, and sets its numbers to 0."""
    return _clear(begin_update(ctx, key, path))


def _delete(ctx: Context, key: bytes, path: bytes) -> int:
    document = lookup(ctx, key, writes=True)
    if document is None:
        return 0
    if is_root(path):
        ctx.db.delete(key)
        ctx.changed(key, b"json.del")
        ctx.count_deletions(1)
        return 1
    update = new_update(ctx, key, document, path)
    for match in _outermost(update) if len(update.matches) > 1 else update.matches:
        update.remove(match)
    update.finish(b"json.del")
    return len(update.changed)


def _outermost(update: Update) -> list[Match]:
    """Returns the matches that lie in no other match, in the order in which Redis deletes them."""
    by_order = {}
    for match in update.matches:
        by_order[tuple(map(_rank, match.location()))] = match
        handle_signals()
    update.is_portable = False  # RedisJSON 2.8 takes `ab` for a value inside `a`, and keeps it.
    found, outer = [], None
    # One long sort would keep the node from answering pings.
    orders, chunks = list(by_order), []
    for start in range(0, len(orders), 10_000):
        chunks.append(sorted(orders[start : start + 10_000]))
        handle_signals()
    for order in merge(*chunks):
        if outer is None or order[: len(outer)] != outer:
            found.append(by_order[order])
            outer = order
    return found


def _rank(key: bytes | int) -> tuple[bool, int, bytes]:
    """Positions descend, so that the others stay valid. Redis treats a name of digits as a position too,
    which decides the order of the remaining members.
    """
    if not isinstance(key, bytes):
        return True, -key, b""
    name = unquoted(key)
    return (True, -int(name), name) if name.isdigit() and len(name) < 20 else (False, 0, name)


def _has_content(node: Node) -> bool:
    if is_container(node):
        return size_of(node) > 2
    return kind_of(node) == "number" and number_of(text_of(node)) != 0


def _clear(update: Update) -> int:
    for match in [each for each in update.matches if _has_content(each.node)]:
        if update.reaches(match):
            kind = kind_of(match.node)
            update.replace(match, b"{}" if kind == "object" else b"[]" if kind == "array" else b"0")
    update.finish(b"json.clear")
    return len(update.changed)
