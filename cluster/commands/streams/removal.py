"""Removing entries with regard to the groups that still have them pending: XDELEX, XACKDEL, and the options
KEEPREF, DELREF and ACKED of XADD and XTRIM.

A redis-server 7.0 knows none of these. So replicas and files are told what has come of them: XACK and XDEL.

Source: https://redis.io/docs/latest/commands/xdelex/ and the page of xackdel
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum
from typing import Final

from starling.cluster.commands.streams.arguments import counted_ids, stream_id
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.stream import Stream
from starling.protocol.resp.types import Reply
from starling.protocol.stream_id import format_id

REFERENCES: Final = "condition=[KEEPREF | DELREF | ACKED]"
_IDS: Final = "ids=IDS{numids:integer id+}"

_NOT_POSITIVE: Final = "ERR Number of IDs must be a positive integer"
_TOO_FEW: Final = "ERR The `numids` parameter must match the number of arguments"

_MISSING: Final = -1
_REMOVED: Final = 1
_NEEDED: Final = 2


class References(Enum):
    """What becomes of a group's pending entry when the entry itself is to go: it stays, it goes too, or the
    entry stays until all groups have read and acknowledged it."""

    KEPT = b"keepref"
    DROPPED = b"delref"
    HEEDED = b"acked"


BY_WORD: Final = {how.value: how for how in References}
"""The options, by their lowercase words."""


def remove(
    key: bytes, stream: Stream, ids: Iterable[int], how: References
) -> tuple[list[int], list[list[bytes]]]:
    """Removes entries. What came of each, as XDELEX tells it, and the commands to be propagated."""
    found: list[int] = []
    gone: dict[int, bytes] = {}
    released: dict[bytes, list[bytes]] = {}
    for id_ in ids:
        if how is References.HEEDED and stream.is_needed(id_):
            found.append(_NEEDED)
            continue
        if how is References.DROPPED:
            for name, group in stream.groups.items():
                if group.acknowledge(id_):
                    released.setdefault(name, []).append(format_id(id_))
        is_there = id_ not in gone and stream.entry(id_) is not None
        found.append(_REMOVED if is_there else _MISSING)
        if is_there:
            gone[id_] = format_id(id_)
    stream.delete(gone)
    told = [[b"XACK", key, name, *texts] for name, texts in released.items()]
    return found, [*told, [b"XDEL", key, *gone.values()]] if gone else told


@command("XDELEX", f"key {REFERENCES} {_IDS}", group="stream", since="8.2.0", flags="WRITE FAST",
         keys="RW DELETE", complexity="O(log N) for each id")  # fmt: skip
def xdelex(ctx: Context, key: bytes, *words: bytes) -> Reply:
    """Removes entries of a stream, with regard to groups that have them pending."""
    stream = ctx.db.typed_for_write(key, Stream)
    how, texts = _removal(words)
    if stream is None:
        return [_MISSING] * len(texts)
    found, told = remove(key, stream, [stream_id(text) for text in texts], how)
    _tell(ctx, key, found.count(_REMOVED), told)
    return [*found]


@command("XACKDEL", f"key group {REFERENCES} {_IDS}", group="stream", since="8.2.0", flags="WRITE FAST",
         keys="RW UPDATE DELETE", complexity="O(log N) for each id")  # fmt: skip
def xackdel(ctx: Context, key: bytes, name: bytes, *words: bytes) -> Reply:
    """Says that entries have been dealt with, and removes them from the stream."""
    stream = ctx.db.typed_for_write(key, Stream)
    how, texts = _removal(words)
    group = None if stream is None else stream.groups.get(name)
    if stream is None or group is None:
        return [_MISSING] * len(texts)
    ids = [stream_id(text) for text in texts]
    acknowledged = [group.acknowledge(id_) for id_ in ids]
    done = [id_ for id_, was_pending in zip(ids, acknowledged, strict=True) if was_pending]
    found, told = remove(key, stream, done, how)
    if done:
        told.insert(0, [b"XACK", key, name, *map(format_id, done)])
    _tell(ctx, key, found.count(_REMOVED), told)
    codes = iter(found)
    return [(_NEEDED if next(codes) == _NEEDED else _REMOVED) if each else _MISSING for each in acknowledged]


def _removal(words: tuple[bytes, ...]) -> tuple[References, tuple[bytes, ...]]:
    """[KEEPREF | DELREF | ACKED] IDS numids id [id ...], in any order. Raises CommandError."""
    how: References | None = None
    ids: tuple[bytes, ...] = ()
    at = 0
    while at < len(words):
        word = words[at].lower()
        if how is None and word in BY_WORD:
            how = BY_WORD[word]
            at += 1
        elif word == b"ids" and not ids and at + 1 < len(words):
            ids, at = counted_ids(words, at + 1, _NOT_POSITIVE, _TOO_FEW)
        else:
            raise CommandError(SYNTAX)
    if not ids:
        raise CommandError(SYNTAX)
    return how or References.KEPT, ids


def _tell(ctx: Context, key: bytes, removed: int, told: list[list[bytes]]) -> None:
    if removed:
        ctx.changed(key, b"xdel", removed)
    ctx.server.dirty += sum(argv[0] == b"XACK" for argv in told)
    ctx.propagate_instead(told)
