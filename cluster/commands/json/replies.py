# cython: infer_types=True
"""Turns JSON values into replies: compact or indented text, or RESP types."""

from __future__ import annotations

from starling.cluster.commands.json.access import check_size
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.branch import Node, size_of, text_of, write_node
from starling.cluster.store.json.document import Match
from starling.cluster.store.json.nodes import children, is_container, kind_of, names_of
from starling.cluster.store.json.output import Output
from starling.cluster.store.json.scalars import number_of, unquoted
from starling.cluster.store.json.scanning import (
    byte_at,
    string_end,
)
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import Reply, Status

_STATUS = {text: Status(text) for text in (b"[", b"{", b"true", b"false")}


def check_reply_size(matches: list[Match], size: int) -> int:
    """Returns the size of a reply of `size` bytes after the matches are added, or raises CommandError."""
    for match in matches:
        size += size_of(match.node) + 1
    check_size(size, "reply")
    return size


def array_text(matches: list[Match]) -> bytes:
    """Returns the matched values as one JSON array."""
    out = Output(check_reply_size(matches, 1))
    for match in matches:
        out.add(b"," if out.size else b"[")
        write_node(out, match.node)
    out.add(b"]" if out.size else b"[]")
    return out.take(0)


def indented(text: bytes, indent: bytes, newline: bytes, space: bytes) -> bytes:
    """Lays out compact text for the options of JSON.GET."""
    out = Output(2 * len(text))
    at = copied = depth = lines = 0
    while at < len(text):
        byte = byte_at(text, at)
        at = string_end(text, at) if byte == ord('"') else at + 1
        if byte in b"[{" and byte_at(text, at) == byte + 2:
            at += 1
        elif byte in b"[{,:]}":
            end = at - 1 if byte in b"]}" else at
            depth += 1 if byte in b"[{" else end - at
            check_size(out.size + depth * len(indent), "reply")
            out.add_slice(text, copied, end)
            copied = end
            out.add(space if byte == ord(":") else newline + indent * depth)
            lines += 1
            if not lines & 0xFFF:
                handle_signals()
    out.add_slice(text, copied, at)
    return out.take(0)


def check_resp3(ctx: Context) -> None:
    if ctx.session.protocol != 3:
        raise CommandError("ERR FORMAT argument is not supported on RESP2")


def reply_format(name: bytes, default: bytes) -> bytes:
    """Returns the value of a FORMAT option, or b"" for the command's default, which is JSON text."""
    if name not in (default, b"EXPAND", b"EXPAND1"):
        raise CommandError("ERR wrong reply format")
    return b"" if name == default else name


def add_value(out: ReplyBuilder, node: Node, form: bytes) -> None:
    """Adds a value in RESP's own types.

    The `form` is EXPAND, EXPAND1, which leaves strings and containers as text, or RESP for the reply of
    JSON.RESP.
    """
    kind = kind_of(node)
    if not is_container(node) or form == b"EXPAND1":
        out.value(_scalar(text_of(node), kind, form))
        return
    values, names = children(node, 0, -1), names_of(node) if kind == "object" else []
    if form == b"RESP":
        out.array(1 + len(names) + len(values))
        out.value(_STATUS[b"{" if kind == "object" else b"["])
    elif kind == "object":
        out.map(len(values))
    else:
        out.array(len(values))
    for position, value in enumerate(values):
        if names:
            out.bulk(unquoted(names[position]))
        add_value(out, value, form)
        if position & 7 == 7:
            handle_signals()


def _scalar(text: bytes, kind: str, form: bytes) -> Reply:
    if kind == "boolean":
        return _STATUS[text] if form == b"RESP" else text == b"true"
    if kind == "number":
        return number_of(text)
    return unquoted(text) if kind == "string" and form != b"EXPAND1" else None if kind == "null" else text
