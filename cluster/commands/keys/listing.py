"""Commands that list or count a database's keys: KEYS, SCAN, RANDOMKEY and DBSIZE."""

from __future__ import annotations

from starling.cluster.commands.arguments import ScanOptions, scan_cursor, scan_options
from starling.cluster.commands.keys.generic import lookup_no_touch, type_of
from starling.cluster.server.context import Context
from starling.cluster.server.scan_cursors import KEY_BITS, awaits_other_node
from starling.cluster.spec.command import command
from starling.cluster.store.scan import SLOT_BITS
from starling.cluster.store.values.types import type_named
from starling.protocol.glob import cached_glob
from starling.protocol.keyslot import SLOTS
from starling.protocol.pattern_slot import slot_of_pattern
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
    return _scan(ctx, scan_cursor(cursor_text), scan_options(args, takes_type=True))


def _scan(ctx: Context, cursor: int, options: ScanOptions) -> Reply:
    """A cursor has the slot in its low bits. Only that slot is scanned again on another node."""
    rest, slot, end = cursor >> SLOT_BITS, cursor & (SLOTS - 1), SLOTS
    only_slot = None if options.pattern is None else slot_of_pattern(options.pattern)
    if only_slot is not None:
        end = only_slot + 1
        if slot < only_slot:
            rest, slot = 0, only_slot
    # The entry node of a routed SCAN adds a fingerprint of its own.
    cursors, stream = ctx.server.scan_cursors, ctx.session.origin.stream
    is_routed = stream is not None and stream.slots != 0
    position = rest if is_routed else cursors.position(slot, rest, KEY_BITS)
    next_cursor, found = ctx.db.scan(position << SLOT_BITS | slot, options.count, end)
    next_rest, next_slot = next_cursor >> SLOT_BITS, next_cursor & (SLOTS - 1)
    if next_slot >= end:
        next_cursor = 0
    elif next_rest and not is_routed:
        if next_slot == slot and awaits_other_node(rest, position):
            return [b"%d" % ((rest + 1) << SLOT_BITS | slot), []]
        next_cursor = cursors.cursor(next_slot, next_rest, KEY_BITS) << SLOT_BITS | next_slot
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
