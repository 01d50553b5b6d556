"""LMOVE, RPOPLPUSH and LMPOP: list commands that involve more than one key.

Source: https://redis.io/docs/latest/commands/?group=list
"""

from __future__ import annotations

from starling.cluster.commands.collections import parse_mpop_args, report_removed
from starling.cluster.commands.lists.elements import pop_elements
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.list import List
from starling.protocol.resp.types import NULL_ARRAY, Reply


def is_left(arg: bytes) -> bool:
    """Returns True for LEFT and False for RIGHT. Raises CommandError for anything else."""
    side = arg.lower()
    if side not in (b"left", b"right"):
        raise CommandError(SYNTAX)
    return side == b"left"


@command("LMOVE", "source:key destination:key wherefrom={LEFT | RIGHT} whereto={LEFT | RIGHT}", group="list",
         since="6.2.0", flags="WRITE DENYOOM", keys="RW ACCESS DELETE; RW INSERT")  # fmt: skip
def lmove(ctx: Context, source: bytes, destination: bytes, where_from: bytes, where_to: bytes) -> Reply:
    """Moves an element from an end of one list to an end of another, and returns it."""
    return move(ctx, source, destination, from_left=is_left(where_from), to_left=is_left(where_to))


@command("RPOPLPUSH", "source:key destination:key", group="list", since="1.2.0", flags="WRITE DENYOOM",
         keys="RW ACCESS DELETE; RW INSERT", doc_flags=("deprecated",), deprecated_since="6.2.0",
         replaced_by="`LMOVE` with the `RIGHT` and `LEFT` arguments")  # fmt: skip
def rpoplpush(ctx: Context, source: bytes, destination: bytes) -> Reply:
    """Moves the last element of one list to the front of another, and returns it."""
    return move(ctx, source, destination, from_left=False, to_left=True)


def move(ctx: Context, source: bytes, destination: bytes, *, from_left: bool, to_left: bool) -> Reply:
    """Moves and returns one element, or returns None if there is no source list.

    A type error is raised before anything changes.
    """
    source_list = ctx.db.typed_for_write(source, List)
    if source_list is None:
        return None
    destination_list = ctx.db.typed_for_write(destination, List)
    element = source_list.pop(from_left)
    if destination_list is None:
        destination_list = ctx.db.typed_or_new(destination, List)
    destination_list.push((element,), to_left)
    ctx.changed(destination, b"lpush" if to_left else b"rpush", 0)
    report_removed(ctx, source, b"lpop" if from_left else b"rpop", 1, source_list)
    return element


@command("LMPOP", "numkeys:integer key+ where={LEFT | RIGHT} [COUNT count:integer]", group="list",
         since="7.0.0", flags="WRITE MOVABLEKEYS", keys="RW ACCESS DELETE @ index:1 keynum:0,1,1",
         complexity="O(N+M) for N keys and M elements returned")  # fmt: skip
def lmpop(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Pops elements from the first non-empty list."""
    keys, left, count = parse_mpop_args(numkeys, args, (b"left", b"right"))
    for key in keys:
        value = ctx.db.typed_for_write(key, List)
        if value is not None:
            found = pop_elements(ctx, key, value, count, left=left)
            ctx.propagate_instead([[b"LPOP" if left else b"RPOP", key, b"%d" % len(found)]])
            return [key, found]
    return NULL_ARRAY
