"""Commands on a single list: push, read and modify. See also pops.py and moves.py.

Source: https://redis.io/docs/latest/commands/?group=list
"""

from __future__ import annotations

from starling.cluster.commands.arguments import negatable, positive
from starling.cluster.commands.collections import report_removed
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import NO_SUCH_KEY, OUT_OF_RANGE, SYNTAX, CommandError
from starling.cluster.store.values.list import List
from starling.cluster.store.values.ranges import index_range
from starling.protocol.resp.types import OK, Reply

_PRIMARY = Kind.PRIMARY
_EACH_PUSHED = "O(1) for each element pushed"


@command("LPUSH", "key element+", group="list", since="1.0.0", flags="WRITE DENYOOM FAST", keys="RW INSERT",
         complexity=_EACH_PUSHED, history=(("2.4.0", "Accepts more than one element."),))  # fmt: skip
def lpush(ctx: Context, key: bytes, *elements: bytes) -> Reply:
    """Pushes elements onto the head of a list, creating the list if needed."""
    return _push(ctx, key, elements, left=True, creates=True)


@command("RPUSH", "key element+", group="list", since="1.0.0", flags="WRITE DENYOOM FAST", keys="RW INSERT",
         complexity=_EACH_PUSHED, history=(("2.4.0", "Accepts more than one element."),))  # fmt: skip
def rpush(ctx: Context, key: bytes, *elements: bytes) -> Reply:
    """Pushes elements onto the tail of a list, creating the list if needed."""
    return _push(ctx, key, elements, left=False, creates=True)


def _push(ctx: Context, key: bytes, elements: tuple[bytes, ...], left: bool, creates: bool) -> int:
    value = ctx.db.typed_or_new(key, List) if creates else ctx.db.typed_for_write(key, List)
    if value is None:
        return 0
    size = value.push(elements, left)
    ctx.changed(key, b"lpush" if left else b"rpush", len(elements))
    return size


@command("LPUSHX", "key element+", group="list", since="2.2.0", flags="WRITE DENYOOM FAST", keys="RW INSERT",
         complexity=_EACH_PUSHED, history=(("4.0.0", "Accepts more than one element."),))  # fmt: skip
def lpushx(ctx: Context, key: bytes, *elements: bytes) -> Reply:
    """Pushes elements onto the head of a list, only if the list exists."""
    return _push(ctx, key, elements, left=True, creates=False)


@command("RPUSHX", "key element+", group="list", since="2.2.0", flags="WRITE DENYOOM FAST", keys="RW INSERT",
         complexity=_EACH_PUSHED, history=(("4.0.0", "Accepts more than one element."),))  # fmt: skip
def rpushx(ctx: Context, key: bytes, *elements: bytes) -> Reply:
    """Pushes elements onto the tail of a list, only if the list exists."""
    return _push(ctx, key, elements, left=False, creates=False)


@command("LLEN", "key", group="list", since="1.0.0", flags="READONLY FAST", keys="RO")
def llen(ctx: Context, key: bytes) -> Reply:
    """Counts the elements of a list."""
    return _length(ctx, key)


def _length(ctx: Context, key: bytes) -> int:
    value = ctx.db.typed(key, List)
    return 0 if value is None else len(value)


@command("LINDEX", "key index:integer", group="list", since="1.0.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for N elements between the index and the nearer end")  # fmt: skip
def lindex(ctx: Context, key: bytes, index: bytes) -> Reply:
    """Returns the list element at an index; a negative index counts from the tail."""
    return _get(ctx, key, index)


def _get(ctx: Context, key: bytes, index_text: bytes) -> Reply:
    value = ctx.db.typed(key, List)
    if value is None:
        return None
    index, size = int64(index_text), len(value)
    return value.at(index + size if index < 0 else index) if -size <= index < size else None


@command("LSET", "key index:integer element", group="list", since="1.0.0", flags="WRITE DENYOOM",
         keys="RW UPDATE", complexity="O(N) for N elements between the index and the nearer end")  # fmt: skip
def lset(ctx: Context, key: bytes, index: bytes, element: bytes) -> Reply:
    """Replaces the list element at an index."""
    return _set(ctx, key, index, element)


def _set(ctx: Context, key: bytes, index_text: bytes, element: bytes) -> Reply:
    value = ctx.db.typed_for_write(key, List)
    if value is None:
        raise CommandError(NO_SUCH_KEY)
    index, size = int64(index_text), len(value)
    if not -size <= index < size:
        raise CommandError(OUT_OF_RANGE)
    value.replace(index, element)
    ctx.changed(key, b"lset")
    return OK


@command("LRANGE", "key start:integer stop:integer", group="list", since="1.0.0", flags="READONLY",
         keys="RO ACCESS",
         complexity="O(S+N) for N elements that start S elements from the nearer end")  # fmt: skip
def lrange(ctx: Context, key: bytes, start: bytes, stop: bytes) -> Reply:
    """Returns the list elements between two indexes, inclusive."""
    return _range(ctx, key, int64(start), int64(stop))


def _range(ctx: Context, key: bytes, first: int, last: int) -> Reply:
    value = ctx.db.typed(key, List)
    if value is None:
        return []
    start, stop = index_range(first, last, len(value))
    out = ctx.reply()
    out.array(stop - start)
    value.write_range(out, start, stop - start, reverse=False)
    return out.finish()


@command("LTRIM", "key start:integer stop:integer", group="list", since="1.0.0", flags="WRITE",
         keys="RW DELETE", complexity="O(N) for N elements removed")  # fmt: skip
def ltrim(ctx: Context, key: bytes, start: bytes, stop: bytes) -> Reply:
    """Trims a list to the elements between two indexes."""
    return _trim(ctx, key, int64(start), int64(stop))


def _trim(ctx: Context, key: bytes, first: int, last: int) -> Reply:
    value = ctx.db.typed_for_write(key, List)
    if value is not None:
        size = len(value)
        start, stop = index_range(first, last, size)
        value.keep(start, stop)
        report_removed(ctx, key, b"ltrim", size - (stop - start), value)
    return OK


@command("LREM", "key count:integer element", group="list", since="1.0.0", flags="WRITE", keys="RW DELETE",
         complexity="O(N+M) for a list of N elements and M removed")  # fmt: skip
def lrem(ctx: Context, key: bytes, count: bytes, element: bytes) -> Reply:
    """Removes matching elements from the head (count > 0), the tail (count < 0) or everywhere (0)."""
    return _remove(ctx, key, count, element)


def _remove(ctx: Context, key: bytes, count_text: bytes, element: bytes) -> int:
    # An AOF or an older Redis primary may hold the lowest count, which was not always refused.
    count = int64(count_text) if ctx.session.kind is _PRIMARY else negatable(count_text)
    value = ctx.db.typed_for_write(key, List)
    if value is None:
        return 0
    deleted = value.remove(element, count)
    if deleted:
        report_removed(ctx, key, b"lrem", deleted, value)
    return deleted


@command("LINSERT", "key where={BEFORE | AFTER} pivot element", group="list", since="2.2.0",
         flags="WRITE DENYOOM", keys="RW INSERT",
         complexity="O(N) for N elements before the pivot")  # fmt: skip
def linsert(ctx: Context, key: bytes, where: bytes, pivot: bytes, element: bytes) -> Reply:
    """Inserts an element before or after the first occurrence of a pivot."""
    return _insert(ctx, key, where, pivot, element)


def _insert(ctx: Context, key: bytes, where: bytes, pivot: bytes, element: bytes) -> int:
    before = is_option(where, b"before")
    if not before and not is_option(where, b"after"):
        raise CommandError(SYNTAX)
    value = ctx.db.typed_for_write(key, List)
    if value is None:
        return 0
    if not value.insert(pivot, element, before):
        return -1
    ctx.changed(key, b"linsert")
    return len(value)


_RANK_ZERO = (
    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
    "or use negative to start from the end of the list"
)


@command("LPOS", "key element [RANK rank:integer] [COUNT num-matches:integer] [MAXLEN len:integer]",
         group="list", since="6.0.6", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for N elements compared, which MAXLEN bounds")  # fmt: skip
def lpos(ctx: Context, key: bytes, element: bytes, *options: bytes) -> Reply:
    """Finds the index of an element in a list, or the indexes of several occurrences."""
    return _find(ctx, key, element, options)


def _find(ctx: Context, key: bytes, element: bytes, options: tuple[bytes, ...]) -> Reply:
    rank, count, maxlen = 1, -1, 0
    for pos in range(0, len(options), 2):
        if pos + 1 == len(options):
            raise CommandError(SYNTAX)
        if is_option(options[pos], b"rank"):
            rank = negatable(options[pos + 1])
            if rank == 0:
                raise CommandError(_RANK_ZERO)
        elif is_option(options[pos], b"count"):
            count = positive(options[pos + 1], "ERR COUNT can't be negative")
        elif is_option(options[pos], b"maxlen"):
            maxlen = positive(options[pos + 1], "ERR MAXLEN can't be negative")
        else:
            raise CommandError(SYNTAX)
    value = ctx.db.typed(key, List)
    if value is None:
        return None if count < 0 else []
    size = len(value)
    skipped, limit = min(abs(rank) - 1, size), min(abs(count) or size, size)
    found = value.indexes(element, rank < 0, skipped, limit, min(maxlen or size, size))
    if count < 0:
        return found[0] if found else None
    return [*found]
