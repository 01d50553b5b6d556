# cython: infer_types=True
"""The commands that return values: JSON.GET, JSON.MGET and JSON.RESP."""

from __future__ import annotations

from starling.cluster.commands.json.access import check_size, lookup, no_such_path, reading, wrong_arity
from starling.cluster.commands.json.replies import (
    add_value,
    array_text,
    check_reply_size,
    check_resp3,
    indented,
    reply_format,
)
from starling.cluster.commands.tokens import is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.branch import text_of
from starling.cluster.store.json.document import Document, Match
from starling.cluster.store.json.path import InvalidPath, is_legacy, is_root, parse_path
from starling.cluster.store.json.scalars import quoted
from starling.cluster.store.json.selection import select
from starling.protocol.resp.types import Reply


@reading("JSON.GET", "key [INDENT indent] [NEWLINE newline] [SPACE space] [path]+")
def json_get(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Returns the values at paths of a document, as JSON text."""
    return _get(ctx, key, args)


@reading("JSON.MGET", "key+ path")
def json_mget(ctx: Context, *args: bytes) -> Reply:
    """Returns the values at one path of several documents."""
    return _mget(ctx, args[:-1], args[-1])


@reading("JSON.RESP", "key [path]")
def json_resp(ctx: Context, key: bytes, path: bytes = b".", *_: bytes) -> Reply:
    """Returns the values at a path as nested arrays."""
    return _resp(ctx, key, path)


def matches_of(document: Document, path: bytes) -> list[Match]:
    return select(document, parse_path(path).steps, is_limited=True, locates=False)


def first_match(document: Document, path: bytes) -> Match:
    """Returns the value that a read of a legacy path uses."""
    matches = matches_of(document, path)
    if not matches:
        raise no_such_path(parse_path(path).text, b"")
    return matches[0]


def _text_at(document: Document, path: bytes, only_first: bool) -> bytes | None:
    if is_root(path):
        return document.text() if only_first else b"".join((b"[", document.text(), b"]"))
    matches = matches_of(document, path)
    if only_first:
        return text_of(matches[0].node) if matches else None
    return array_text(matches)


def _get(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> Reply:
    paths, options, at = [], {}, 0
    while at < len(args):
        arg = args[at]
        if is_format := is_option(arg, b"format"):
            check_resp3(ctx)
        if is_format or is_option(arg, b"indent") or is_option(arg, b"newline") or is_option(arg, b"space"):
            at += 1
            if at == len(args):
                raise wrong_arity(ctx)
            options[arg.lower()] = reply_format(args[at], b"STRING") if is_format else args[at]
        elif not is_option(arg, b"noescape"):
            paths.append(arg)
        at += 1
    document = lookup(ctx, key, writes=False)
    if document is None:
        return None
    if options.get(b"format"):
        return _expanded(ctx, document, paths or [b"$"], options[b"format"])
    path = paths[0] if paths else b"."
    text = _text_by_path(document, paths) if len(paths) > 1 else _text_at(document, path, is_legacy(path))
    if text is None:
        raise no_such_path(parse_path(path).text, b"")
    if options:
        return indented(
            text, options.get(b"indent", b""), options.get(b"newline", b""), options.get(b"space", b"")
        )
    return text


def _text_by_path(document: Document, paths: list[bytes]) -> bytes:
    """Returns an object with a member for each valid path."""
    members, size, only_first = [], 0, all(map(is_legacy, paths))
    for path in dict.fromkeys(paths):
        try:
            text = _text_at(document, path, only_first)
        except InvalidPath:
            continue
        if text is None:
            raise no_such_path(path, b"")
        size += len(text)
        check_size(size, "reply")
        members.append(quoted(path) + b":" + text)
    return b"{" + b",".join(members) + b"}"


def _expanded(ctx: Context, document: Document, paths: list[bytes], form: bytes) -> Reply:
    out, size = ctx.reply(), 0
    out.array(len(paths))
    for path in paths:
        try:
            matches = matches_of(document, path)
        except InvalidPath:
            matches = []
        size = check_reply_size(matches, size)
        out.array(len(matches))
        for match in matches:
            add_value(out, match.node, form)
    return out.finish()


def _mget(ctx: Context, keys: tuple[bytes, ...], path: bytes) -> Reply:
    texts: list[Reply] = []
    size = 0
    for key in keys:
        try:
            document = lookup(ctx, key, writes=False)
        except CommandError:
            document = None
        try:
            text = None if document is None else _text_at(document, path, is_legacy(path))
        except InvalidPath:
            text = None
        size += len(text or b"")
        check_size(size, "reply")
        texts.append(text)
    return texts


def _resp(ctx: Context, key: bytes, path: bytes) -> Reply:
    document = lookup(ctx, key, writes=False)
    if document is None:
        return None
    out = ctx.reply()
    matches = [first_match(document, path)] if is_legacy(path) else matches_of(document, path)
    check_reply_size(matches, 0)
    if not is_legacy(path):
        out.array(len(matches))
    for match in matches:
        add_value(out, match.node, b"RESP")
    return out.finish()
