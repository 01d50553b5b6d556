# cython: infer_types=True
"""The commands that describe values: their type, length, names and memory, and the position of an element.

Each has its own replies for a missing key, a missing path and a value of another type, as in Redis.
"""

from __future__ import annotations

from starling.cluster.commands.json.access import (
    NO_SUCH_KEY,
    NOT_AN_INTEGER,
    lookup,
    no_such_path,
    parse_operand,
    reading,
    wrong_arity,
    wrong_type,
)
from starling.cluster.commands.json.reads import first_match, matches_of
from starling.cluster.commands.json.replies import check_reply_size
from starling.cluster.commands.tokens import int64
from starling.cluster.server.context import Context
from starling.cluster.spec.command import container
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.branch import Node, fitted, size_of, text_of
from starling.cluster.store.json.document import Document, Match
from starling.cluster.store.json.nodes import are_equal, children, kind_of, length, names_of, type_of
from starling.cluster.store.json.path import InvalidPath, is_legacy, parse_path
from starling.cluster.store.json.scalars import unquoted
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import Reply

container("JSON.DEBUG", "A container for commands that examine JSON documents", group="json", since="8.0.0")


@reading("JSON.TYPE", "key [path]")
def json_type(ctx: Context, key: bytes, path: bytes = b".", *_: bytes) -> Reply:
    """Returns the types of the values at a path."""
    types = _types(lookup(ctx, key, writes=False), path)
    return [types] if ctx.session.protocol == 3 else types


@reading("JSON.STRLEN", "key [path]")
def json_strlen(ctx: Context, key: bytes, path: bytes = b".", *_: bytes) -> Reply:
    """Returns the lengths in bytes of the strings at a path."""
    document = lookup(ctx, key, writes=False)
    if not is_legacy(path):
        return _lengths(document, path, "string")
    return None if document is None else _length(_typed(first_match(document, path).node, "string"))


@reading("JSON.ARRLEN", "key [path]")
def json_arrlen(ctx: Context, key: bytes, path: bytes = b".", *_: bytes) -> Reply:
    """Returns the lengths of the arrays at a path."""
    document = lookup(ctx, key, writes=False)
    if not is_legacy(path):
        return _lengths(document, path, "array")
    if document is None:
        return None
    lengths = _lengths(document, path, "array")
    if not lengths or lengths[0] is None:
        raise no_such_path(path, b"not an array" if lengths else b"")
    return lengths[0]


@reading("JSON.OBJLEN", "key [path]")
def json_objlen(ctx: Context, key: bytes, path: bytes = b".", *_: bytes) -> Reply:
    """Returns the numbers of members of the objects at a path."""
    document = lookup(ctx, key, writes=False)
    if is_legacy(path):
        node = _first_or_none(document, path)
        return None if node is None else length(_typed(node, "object"))
    if document is None:
        raise no_such_path(path, b"not an object")
    return _lengths(document, path, "object")


@reading("JSON.OBJKEYS", "key [path]")
def json_objkeys(ctx: Context, key: bytes, path: bytes = b".", *_: bytes) -> Reply:
    """Returns the names in the objects at a path."""
    document = lookup(ctx, key, writes=False)
    if not is_legacy(path):
        return [_names(match.node) for match in _matches(document, path)]
    node = _first_or_none(document, path)
    if node is not None and kind_of(node) != "object":
        raise no_such_path(parse_path(path).text, b"not an object")
    return None if node is None else _names(node)


@reading("JSON.ARRINDEX", "key path value [range={start:integer [stop:integer]}]")
def json_arrindex(ctx: Context, key: bytes, path: bytes, value: bytes, *bounds: bytes) -> Reply:
    """Returns the first position of a value in the arrays at a path."""
    start = int64(bounds[0], NOT_AN_INTEGER) if bounds else 0
    stop = int64(bounds[1], NOT_AN_INTEGER) if len(bounds) > 1 else 0
    if len(bounds) > 2:
        raise wrong_arity(ctx)
    wanted = fitted(parse_operand(value))
    document = lookup(ctx, key, writes=False)
    if document is None:
        raise no_such_path(path, b"")
    if is_legacy(path):
        return _position(_typed(first_match(document, path).node, "array"), wanted, start, stop)
    return [_position(match.node, wanted, start, stop) for match in _matches(document, path)]


@reading("JSON.DEBUG MEMORY", "key [path]")
def json_debug_memory(ctx: Context, key: bytes, path: bytes = b".", *_: bytes) -> Reply:
    """Returns the sizes in bytes of the values at a path."""
    document = lookup(ctx, key, writes=False)
    if is_legacy(path):
        return 0 if document is None else size_of(first_match(document, path).node)
    return [] if document is None else [size_of(match.node) for match in matches_of(document, path)]


@reading("JSON.DEBUG HELP", flags="LOADING STALE", keys="", complexity="O(1)")
def json_debug_help(_ctx: Context) -> Reply:
    """Lists the subcommands of JSON.DEBUG."""
    return [b"MEMORY <key> [path] - reports memory usage", b"HELP                - this message"]


def _matches(document: Document | None, path: bytes) -> list[Match]:
    if document is None:
        raise CommandError(NO_SUCH_KEY)
    matches = matches_of(document, path)
    check_reply_size(matches, 0)  # The command may read each of them in full.
    return matches


def _first_or_none(document: Document | None, path: bytes) -> Node | None:
    try:
        matches = [] if document is None else matches_of(document, path)
    except InvalidPath:
        return None
    return matches[0].node if matches else None


def _typed(node: Node, kind: str) -> Node:
    if kind_of(node) != kind:
        raise wrong_type(kind, type_of(node))
    return node


def _types(document: Document | None, path: bytes) -> Reply:
    if document is not None and not is_legacy(path):
        return [type_of(match.node).encode() for match in matches_of(document, path)]
    node = _first_or_none(document, path)
    return None if node is None else type_of(node).encode()


def _length(node: Node) -> int:
    return len(unquoted(text_of(node))) if kind_of(node) == "string" else length(node)


def _lengths(document: Document | None, path: bytes, kind: str) -> list[Reply]:
    return [
        _length(match.node) if kind_of(match.node) == kind else None for match in _matches(document, path)
    ]


def _names(node: Node) -> Reply:
    return [unquoted(name) for name in names_of(node)] if kind_of(node) == "object" else None


def _position(node: Node, wanted: Node, start: int, stop: int) -> int | None:
    """Searches an array from `start` up to `stop`, which is 0 for the end."""
    if kind_of(node) != "array":
        return None
    count = length(node)
    start = max(0, start + count if start < 0 else min(start, count - 1))
    stop = stop + count if stop <= 0 else min(stop, count)
    while start < stop:
        for value in children(node, start, min(stop, start + 8 + min(start, 1000))):
            if are_equal(value, wanted, by_type=True):
                return start
            start += 1
        handle_signals()
    return -1
