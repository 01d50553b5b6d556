"""LMOVEM and BLMOVEM: move several elements from one list to another.

Source: https://redis.io/docs/latest/commands/lmovem/ and blmovem/
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from starling.cluster.commands.arguments import integer_between
from starling.cluster.commands.blocking import timeout_s, wait_for
from starling.cluster.commands.collections import report_removed
from starling.cluster.commands.lists.moves import is_left
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.list import List
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.types import LATER, NULL_ARRAY, Reply
from starling.protocol.values import value

_SIDES: Final = "source:key destination:key wherefrom={LEFT | RIGHT} whereto={LEFT | RIGHT}"
_HOW_MANY: Final = (
    " how-many=[selector={COUNT count:integer | EXACTLY exactly:integer} ordering={OBO | BULK}]"
)
_KEYS: Final = "RW ACCESS DELETE; RW INSERT"
_EACH: Final = "O(N) for N elements moved"


@value
class _Move:
    """The parsed arguments of LMOVEM or BLMOVEM, which move several elements between lists.

    `exactly` (the EXACTLY option) moves all `count` elements or none. `one_by_one` (OBO) pushes each element
    before popping the next, which reverses their order for LEFT LEFT or RIGHT RIGHT. Otherwise (BULK) their
    order is kept.
    """

    source: bytes
    destination: bytes
    from_left: bool
    to_left: bool
    count: int = 1
    exactly: bool = False
    one_by_one: bool = True


@command("LMOVEM", _SIDES + _HOW_MANY, group="list", since="8.10.0", flags="WRITE DENYOOM", keys=_KEYS,
         complexity=_EACH)  # fmt: skip
def lmovem(ctx: Context, source: bytes, destination: bytes, *args: bytes) -> Reply:
    """Moves elements from one list to another and returns them in destination order."""
    move = _parse_move(source, destination, args[:2], args[2:])
    moved = _attempt(ctx, move)
    if moved is LATER:
        return NULL_ARRAY if move.exactly else []
    return moved


@command("BLMOVEM", _SIDES + " timeout:double" + _HOW_MANY, group="list", since="8.10.0",
         flags="WRITE DENYOOM BLOCKING", keys=_KEYS, complexity=_EACH)  # fmt: skip
def blmovem(ctx: Context, source: bytes, destination: bytes, *args: bytes) -> Reply:
    """Moves elements from one list to another, blocking until enough are available."""
    move = _parse_move(source, destination, args[:2], args[3:])
    deadline_ms = timeout_s(ctx, args[2])
    moved = _attempt(ctx, move)
    if moved is not LATER:
        return moved
    return wait_for(
        ctx, (source,), lambda _key: _attempt(ctx, move), kind=List, deadline_ms=deadline_ms, grows=True
    )


def _parse_move(source: bytes, destination: bytes, sides: Sequence[bytes], args: Sequence[bytes]) -> _Move:
    from_left, to_left = is_left(sides[0]), is_left(sides[1])
    if not args:
        return _Move(source, destination, from_left, to_left)
    if len(args) != 3:
        raise CommandError(SYNTAX)
    selector, ordering = args[0].upper(), args[2].upper()
    if selector not in (b"COUNT", b"EXACTLY") or ordering not in (b"OBO", b"BULK"):
        raise CommandError(SYNTAX)
    count = integer_between(args[1], 1, INT64_MAX, "ERR count should be greater than 0")
    return _Move(source, destination, from_left, to_left, count, selector == b"EXACTLY", ordering == b"OBO")


def _attempt(ctx: Context, move: _Move) -> Reply:
    """Performs an LMOVEM or BLMOVEM and returns the moved elements in destination order. If the source list
    has too few, it returns LATER, the marker that keeps a client blocked.

    A WRONGTYPE error is raised before anything changes.
    """
    source_list = ctx.db.typed_for_write(move.source, List)
    if source_list is None or (move.exactly and len(source_list) < move.count):
        return LATER
    destination_list = ctx.db.typed_for_write(move.destination, List)
    taken = [source_list.pop(move.from_left) for _ in range(min(move.count, len(source_list)))]
    reverses = move.to_left if move.one_by_one else not move.from_left
    moved = taken[::-1] if reverses else taken
    try:
        if destination_list is None:
            destination_list = ctx.db.typed_or_new(move.destination, List)
        destination_list.push(moved[::-1] if move.to_left else moved, move.to_left)
    except MemoryError:
        source_list.push(taken[::-1], move.from_left)
        raise
    ctx.changed(move.destination, b"lpush" if move.to_left else b"rpush", 0)
    report_removed(ctx, move.source, b"lpop" if move.from_left else b"rpop", len(moved), source_list)
    if ctx.propagates():
        ctx.propagate_instead(_as_redis7_commands(move, moved))
    return [*moved]


def _as_redis7_commands(move: _Move, moved: list[bytes]) -> list[list[bytes]]:
    """Returns equivalent commands that a Redis 7.0 replica understands.

    The push comes before the pop. Otherwise a list that is its own destination could become empty, be
    deleted, and lose its TTL.
    """
    if move.source == move.destination and move.from_left == move.to_left:
        first = 0 if move.to_left else -len(moved)
        return [[b"LSET", move.source, b"%d" % pos, element] for pos, element in enumerate(moved, first)]
    put = (
        [b"LPUSH", move.destination, *reversed(moved)]
        if move.to_left
        else [b"RPUSH", move.destination, *moved]
    )
    return [put, [b"LPOP" if move.from_left else b"RPOP", move.source, b"%d" % len(moved)]]
