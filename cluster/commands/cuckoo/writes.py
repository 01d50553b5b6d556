"""CF.RESERVE, CF.ADD, CF.ADDNX, CF.INSERT, CF.INSERTNX, CF.DEL and CF.COMPACT."""

from __future__ import annotations

from starling.cluster.commands.bloom.common import is_client, wrong_arity, zeroed
from starling.cluster.commands.cuckoo.reads import existing, table_in
from starling.cluster.commands.new_values import create_key
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.cuckoo.table import Table
from starling.cluster.store.cuckoo.value_type import (
    BUCKET_SIZE,
    BUCKET_SIZE_MAX,
    EXPANSION,
    EXPANSION_MAX,
    ITERATIONS,
    ITERATIONS_MAX,
    LAYERS_MAX,
    CuckooFilter,
)
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import OK, Reply

_CAPACITY = 1024
_LAYERS_TO_ADD = 32
"""As in RedisBloom, a filter with this many layers refuses requests that add. One request may exceed it."""
_LAYERS_IN_REQUEST = 1024
"""Each item searches all layers, and a repeated item adds one for every few occurrences."""
_ADDED, _PRESENT, _FULL = 1, 0, -1
_TOO_SMALL = "Capacity must be at least (BucketSize * 2)"
_TOO_MANY_LAYERS = "Maximum expansions reached"


def cf_reserve(ctx: Context, key: bytes, capacity_text: bytes, *args: bytes) -> Reply:
    return _reserve(ctx, key, capacity_text, args)


def cf_add(ctx: Context, key: bytes, item: bytes) -> Reply:
    return _add_one(ctx, key, item, if_absent=False)


def cf_addnx(ctx: Context, key: bytes, item: bytes) -> Reply:
    return _add_one(ctx, key, item, if_absent=True)


def cf_insert(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _insert(ctx, key, args, if_absent=False)


def cf_insertnx(ctx: Context, key: bytes, *args: bytes) -> Reply:
    return _insert(ctx, key, args, if_absent=True)


def cf_del(ctx: Context, key: bytes, item: bytes) -> Reply:
    if not _to_shrink(ctx, key, "Not found").delete(item):
        return False
    ctx.changed(key, b"cf.del")
    return True


def cf_compact(ctx: Context, key: bytes) -> Reply:
    _to_shrink(ctx, key, "Cuckoo filter was not found").compact(thorough=True)
    ctx.changed(key, b"cf.compact")
    return OK


def _reserve(ctx: Context, key: bytes, capacity_text: bytes, args: tuple[bytes, ...]) -> Reply:
    """Like RedisBloom, it ignores arguments that it does not know."""
    if len(args) & 1:
        raise wrong_arity(ctx)
    capacity = int64(capacity_text, "Bad capacity")
    iterations = _option(args, b"maxiterations", ITERATIONS, 1, ITERATIONS_MAX)
    bucket_size = _option(args, b"bucketsize", BUCKET_SIZE, 1, BUCKET_SIZE_MAX)
    expansion = _option(args, b"expansion", EXPANSION, 0, EXPANSION_MAX)
    if capacity < 2 * bucket_size:
        raise CommandError(_TOO_SMALL)
    if ctx.db.typed_for_write(key, CuckooFilter) is not None:
        raise CommandError("ERR item exists")
    _create(ctx, key, capacity, bucket_size, iterations, expansion)
    ctx.changed(key, b"cf.reserve")
    return OK


def _to_shrink(ctx: Context, key: bytes, message: str) -> Table:
    entry = ctx.db.lookup_for_write(key)
    table = None if entry is None else table_in(entry.value)
    if table is None:
        raise CommandError(message)
    return table


def _option(args: tuple[bytes, ...], name: bytes, default: int, low: int, high: int) -> int:
    for at in range(len(args)):
        if is_option(args[at], name):
            title = name.upper().decode()
            value = int64(args[at + 1] if at + 1 < len(args) else b"", f"Couldn't parse {title}")
            if not low <= value <= high:
                raise CommandError(f"{title}: value must be an integer between {low} and {high}, inclusive.")
            return value
    return default


def _power_of_two(least: int) -> int:
    return least and 1 << (least - 1).bit_length()


def _create(
    ctx: Context, key: bytes, capacity: int, bucket_size: int, iterations: int, expansion: int
) -> Table:
    layers = zeroed(ctx, 0, [_power_of_two(capacity // bucket_size) * bucket_size])
    table = Table(layers, 0, 0, bucket_size, iterations, _power_of_two(expansion))
    create_key(ctx, key, CuckooFilter(table))
    return table


def _to_fill(ctx: Context, key: bytes, capacity: int, creates: bool) -> Table:
    """A new filter always takes the first item, so its creation is propagated with that."""
    cuckoo = ctx.db.typed_for_write(key, CuckooFilter)
    if cuckoo is None and creates:
        return _create(ctx, key, capacity, BUCKET_SIZE, ITERATIONS, EXPANSION)
    table = existing(cuckoo)
    if len(table.layers) >= _LAYERS_TO_ADD and is_client(ctx):
        raise CommandError(_TOO_MANY_LAYERS)
    return table


def _add(ctx: Context, table: Table, item: bytes, if_absent: bool) -> int:
    """Raises CommandError, and changes nothing, if a limit of this node forbids another layer."""
    if if_absent and table.contains(item):
        return _PRESENT
    while not table.add(item):
        if not table.expansion:
            return _FULL
        if len(table.layers) >= (_LAYERS_IN_REQUEST if is_client(ctx) else LAYERS_MAX):
            raise CommandError(_TOO_MANY_LAYERS)
        table.layers += zeroed(ctx, table.size(), [len(table.layers[-1]) * table.expansion])
    return _ADDED


def _add_one(ctx: Context, key: bytes, item: bytes, if_absent: bool) -> Reply:
    outcome = _add(ctx, _to_fill(ctx, key, _CAPACITY, creates=True), item, if_absent)
    if outcome == _ADDED:
        ctx.changed(key, b"cf.add")
    elif outcome == _FULL:
        raise CommandError("Filter is full")
    return outcome == _ADDED


def _insert(ctx: Context, key: bytes, args: tuple[bytes, ...], if_absent: bool) -> Reply:
    """Like RedisBloom, it tells the options apart by their first letters."""
    capacity, creates, at = _CAPACITY, True, 0
    while at < len(args) and not is_option(args[at], b"items"):
        letter = args[at][:1].lower()
        if letter == b"i":
            break
        at += 1
        if letter == b"n":
            creates = False
        elif letter != b"c":
            raise CommandError("Unknown argument received")
        elif at < len(args):
            capacity = int64(args[at], "Bad capacity")
            if capacity < 2 * BUCKET_SIZE:
                raise CommandError(_TOO_SMALL)
            at += 1
    if at + 1 >= len(args):
        raise wrong_arity(ctx)
    return _add_all(ctx, key, _to_fill(ctx, key, capacity, creates), args, at + 1, if_absent)


def _add_all(
    ctx: Context, key: bytes, table: Table, args: tuple[bytes, ...], first: int, if_absent: bool
) -> Reply:
    """Adds the arguments from `first` on. Once a limit refuses one, the rest is reported as not added."""
    replies: list[Reply] = []
    added, end = 0, len(args)
    for at in range(first, len(args)):
        outcome = _FULL
        try:
            if at < end:
                outcome = _add(ctx, table, args[at], if_absent)
        except CommandError:
            if not added:
                raise
            end = at  # A replica has no limits, and would add the remaining items too.
            ctx.propagate_as(ctx.argv[: at + 2])
        added += outcome == _ADDED
        if if_absent or ctx.session.protocol == 2:
            replies.append(outcome)
        else:
            replies.append(outcome == _ADDED)
        if at & 63 == 63:
            handle_signals()
    if added:
        ctx.changed(key, b"cf.add", added)
    return replies
