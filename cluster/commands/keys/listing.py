"""Commands that list or count a database's keys: KEYS, SCAN, RANDOMKEY and DBSIZE."""

from __future__ import annotations

from starling.cluster.commands.arguments import ScanOptions, scan_cursor, scan_options
from starling.cluster.commands.keys.generic import lookup_no_touch, type_of
from starling.cluster.commands.keys.pattern_slot import slot_of_pattern
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.store.values.types import type_named
from starling.protocol.glob import cached_glob
from starling.protocol.keyslot import SLOTS
from starling.protocol.resp.types import Reply

EVERY_SHARD = "request_policy:all_shards"


@command(
    "KEYS",
    "pattern:pattern",
    group="generic",
    since="1.0.0",
    flags="READONLY",
    acl="DANGEROUS",
    tips=(EVERY_SHARD, "nondeterministic_output_order"),
    complexity="O(N) where N is the number of keys in the database.",
)
def keys(ctx: Context, pattern: bytes) -> Reply:
    """Lists the keys whose names match a pattern."""
    return _keys(ctx, pattern)


def _keys(ctx: Context, pattern: bytes) -> Reply:
    if pattern == b"*":
        return list(ctx.db.keys())
    glob, slot = cached_glob(pattern), slot_of_pattern(pattern)
    live = ctx.db.keys() if slot is None else _live_keys(ctx, slot)
    return [key for key in live if glob.matches(key)]


def _live_keys(ctx: Context, slot: int) -> list[bytes]:
    found: list[bytes] = []
    table = ctx.db.slots[slot]
    if not table.is_hidden:
        table.list_keys(found, ctx.clock.now_ms)
    return found


@command(
    "SCAN",
    "cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [TYPE type]",
    group="generic",
    since="2.8.0",
    flags="READONLY",
    tips=("nondeterministic_output", "request_policy:special", "response_policy:special"),
    complexity="O(1) for each call, O(N) for all keys.",
    history=(("6.0.0", "Accepts TYPE."),),
)
def scan(ctx: Context, cursor_text: bytes, *args: bytes) -> Reply:
    """Iterates over the keys of the database with a cursor."""
    cursor = scan_cursor(cursor_text)
    options = scan_options(args, takes_type=True)
    slot = None if options.pattern is None else slot_of_pattern(options.pattern)
    if slot is None:
        next_cursor, found = ctx.db.scan(cursor, options.count)
    else:  # A cursor has the slot in its low bits.
        next_cursor, found = ctx.db.scan(slot if cursor % SLOTS < slot else cursor, options.count, slot + 1)
        if next_cursor % SLOTS != slot:
            next_cursor = 0
    return [b"%d" % next_cursor, filter_scanned(ctx, found, options)]


def filter_scanned(ctx: Context, found: list[bytes], options: ScanOptions) -> list[Reply]:
    """Returns the scanned keys that have not expired and that pass the MATCH and TYPE filters."""
    if options.pattern is not None:
        glob = cached_glob(options.pattern)
        found = [key for key in found if glob.matches(key)]
    kind = options.kind
    if kind is None:
        return [key for key in found if not ctx.db.expiry.count or ctx.db.peek(key) is not None]
    kind = type_named(kind)
    kept: list[Reply] = []
    for key in found:
        entry = lookup_no_touch(ctx, key)  # TYPE counts as a keyspace hit or miss
        if entry is not None and type_of(entry) == kind:
            kept.append(key)
    return kept


@command(
    "RANDOMKEY",
    group="generic",
    since="1.0.0",
    flags="READONLY",
    tips=(EVERY_SHARD, "response_policy:special", "nondeterministic_output"),
)
def randomkey(ctx: Context) -> Reply:
    """Returns a random key."""
    return _random_key(ctx)


def _random_key(ctx: Context) -> bytes | None:
    return ctx.db.random_key(ctx.server.random)


@command(
    "DBSIZE",
    group="server",
    since="1.0.0",
    flags="READONLY FAST",
    acl="KEYSPACE",
    tips=(EVERY_SHARD, "response_policy:agg_sum"),
)
def dbsize(ctx: Context) -> Reply:
    """Counts the keys of the database."""
    return len(ctx.db)
