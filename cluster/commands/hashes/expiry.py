"""Hash field expiry, as in Redis 7.4.

An expiry is propagated as an absolute time (HPEXPIREAT). An expiry in the past deletes the field immediately
and is propagated as HDEL.

Source: https://redis.io/docs/latest/commands/hexpire/ and related pages for the replies. The error messages
are those of Redis 7.4.
"""

from __future__ import annotations

from starling.cluster.commands.collections import report_removed
from starling.cluster.commands.conditions import allows_expiry, condition_bit
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.expiring_hash import ExpiringHash, with_expiries
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.integers import integer_text
from starling.protocol.rdb.records import FIELD_EXPIRY_MAX_MS
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import Reply

# The replies for one field
NO_FIELD = -2
NO_EXPIRY = -1
CONDITION_NOT_MET = 0
DONE = 1
DELETED = 2

_LATEST_MS = FIELD_EXPIRY_MAX_MS

PER_FIELD = "O(N) for N fields"
FIELDS = "FIELDS {numfields:integer field+}"

_OPTIONS = frozenset(b"NX XX GT LT FNX FXX EX PX EXAT PXAT KEEPTTL PERSIST".split())
_NO_FIELDS = "ERR Mandatory argument FIELDS is missing or not at the right position"
_TOO_FEW_TO_SET = "ERR Parameter `numFields` should be greater than 0"
_TOO_FEW = "ERR Number of fields must be a positive integer"
_COUNT_MISMATCH = "ERR The `numfields` parameter must match the number of arguments"


@command("HEXPIRE", f"key seconds:integer condition=[NX | XX | GT | LT] {FIELDS}", group="hash",
         since="7.4.0", flags="WRITE FAST", keys="RW UPDATE", complexity=PER_FIELD)  # fmt: skip
def hexpire(ctx: Context, key: bytes, time: bytes, *_args: bytes) -> Reply:
    """Sets the TTL of hash fields in seconds."""
    return _expire(ctx, key, time, "hexpire", 1000, relative=True)


@command("HPEXPIRE", f"key milliseconds:integer condition=[NX | XX | GT | LT] {FIELDS}", group="hash",
         since="7.4.0", flags="WRITE FAST", keys="RW UPDATE", complexity=PER_FIELD)  # fmt: skip
def hpexpire(ctx: Context, key: bytes, time: bytes, *_args: bytes) -> Reply:
    """Sets the TTL of hash fields in milliseconds."""
    return _expire(ctx, key, time, "hpexpire", 1, relative=True)


@command("HEXPIREAT", f"key unix-time-seconds:unix-time condition=[NX | XX | GT | LT] {FIELDS}", group="hash",
         since="7.4.0", flags="WRITE FAST", keys="RW UPDATE", complexity=PER_FIELD)  # fmt: skip
def hexpireat(ctx: Context, key: bytes, time: bytes, *_args: bytes) -> Reply:
    """Makes hash fields expire at a Unix time in seconds."""
    return _expire(ctx, key, time, "hexpireat", 1000, relative=False)


@command("HPEXPIREAT", f"key unix-time-milliseconds:unix-time condition=[NX | XX | GT | LT] {FIELDS}",
         group="hash", since="7.4.0", flags="WRITE FAST", keys="RW UPDATE",
         complexity=PER_FIELD)  # fmt: skip
def hpexpireat(ctx: Context, key: bytes, time: bytes, *_args: bytes) -> Reply:
    """Makes hash fields expire at a Unix time in milliseconds."""
    return _expire(ctx, key, time, "hpexpireat", 1, relative=False)


def _expire(ctx: Context, key: bytes, time: bytes, name: str, unit_ms: int, relative: bool) -> Reply:
    value = ctx.db.hash_for(key, ctx.argv, writes=True)
    at_ms = parse_field_expiry(ctx, time, name, unit_ms, relative)
    argv = fields_last(ctx.argv, 3, 1)
    condition = condition_bit(argv[3])
    fields = parse_fields(argv, 4 if condition else 3, _TOO_FEW_TO_SET)
    if value is None:
        return [NO_FIELD] * len(fields)
    out = ctx.reply()
    out.array(len(fields))
    propagated = set_field_expiries(ctx, key, value, fields, at_ms, condition, out)
    if propagated is not None:
        ctx.propagate_as(propagated)
    return out.finish()


@command("HTTL", f"key {FIELDS}", group="hash", since="7.4.0", flags="READONLY FAST", keys="RO ACCESS",
         complexity=PER_FIELD, tips=("nondeterministic_output",))  # fmt: skip
def httl(ctx: Context, key: bytes, *_args: bytes) -> Reply:
    """Returns the remaining TTL of hash fields in seconds."""
    return _expiries(ctx, key, 1000, relative=True)


@command("HPTTL", f"key {FIELDS}", group="hash", since="7.4.0", flags="READONLY FAST", keys="RO ACCESS",
         complexity=PER_FIELD, tips=("nondeterministic_output",))  # fmt: skip
def hpttl(ctx: Context, key: bytes, *_args: bytes) -> Reply:
    """Returns the remaining TTL of hash fields in milliseconds."""
    return _expiries(ctx, key, 1, relative=True)


@command("HEXPIRETIME", f"key {FIELDS}", group="hash", since="7.4.0", flags="READONLY FAST", keys="RO ACCESS",
         complexity=PER_FIELD)  # fmt: skip
def hexpiretime(ctx: Context, key: bytes, *_args: bytes) -> Reply:
    """Returns the Unix time in seconds at which hash fields expire."""
    return _expiries(ctx, key, 1000, relative=False)


@command("HPEXPIRETIME", f"key {FIELDS}", group="hash", since="7.4.0", flags="READONLY FAST",
         keys="RO ACCESS", complexity=PER_FIELD)  # fmt: skip
def hpexpiretime(ctx: Context, key: bytes, *_args: bytes) -> Reply:
    """Returns the Unix time in milliseconds at which hash fields expire."""
    return _expiries(ctx, key, 1, relative=False)


def _expiries(ctx: Context, key: bytes, unit_ms: int, relative: bool) -> Reply:
    value = ctx.db.hash_for(key, ctx.argv, writes=False)
    fields = parse_fields(ctx.argv, 2)
    if value is None:
        return [NO_FIELD] * len(fields)
    base_ms, out = ctx.clock.now_ms if relative else 0, ctx.reply()
    out.array(len(fields))
    for field in fields:
        position = value.locate(field)
        at_ms = 0 if position < 0 else value.expiry_at(position)
        if at_ms:
            # Round up, so that a live field never reports a TTL of 0.
            out.integer(max(0, at_ms - base_ms + unit_ms - 1) // unit_ms)
        else:
            out.integer(NO_FIELD if position < 0 else NO_EXPIRY)
    return out.finish()


@command("HPERSIST", f"key {FIELDS}", group="hash", since="7.4.0", flags="WRITE FAST", keys="RW UPDATE",
         complexity=PER_FIELD)  # fmt: skip
def hpersist(ctx: Context, key: bytes, *_args: bytes) -> Reply:
    """Removes the expiry from hash fields."""
    return _persist(ctx, key)


def _persist(ctx: Context, key: bytes) -> Reply:
    value = ctx.db.hash_for(key, ctx.argv, writes=True)
    fields = parse_fields(ctx.argv, 2)
    if value is None:
        return [NO_FIELD] * len(fields)
    expiring = value if isinstance(value, ExpiringHash) else None
    is_changed, out = False, ctx.reply()
    out.array(len(fields))
    for field in fields:
        if expiring is not None and expiring.persist(field):
            is_changed = True
            out.integer(DONE)
        else:
            out.integer(NO_FIELD if value.locate(field) < 0 else NO_EXPIRY)
    if is_changed:
        ctx.changed(key, b"hpersist")
    return out.finish()


def fields_last(argv: list[bytes], start: int, per_field: int) -> list[bytes]:
    """Moves `FIELDS numfields ...` to the end of a request, because Redis 8 accepts it in any position.

    The options begin at `start`, and `per_field` is the number of arguments for each field. A malformed
    request is returned unchanged.
    """
    while start < len(argv) and not is_option(argv[start], b"fields"):
        start += 1
    if start + 2 + per_field >= len(argv):
        return argv
    try:
        count = int64(argv[start + 1])
    except CommandError:
        return argv
    if not 0 < count < len(argv):
        return argv
    end = start + 2 + count * per_field
    # Anything else after the fields is more likely a wrong count, which has its own error.
    if end >= len(argv) or argv[end].upper() not in _OPTIONS:
        return argv
    return argv[:start] + argv[end:] + argv[start:end]


def parse_fields(argv: list[bytes], start: int, too_few: str = _TOO_FEW) -> list[bytes]:
    """Parses `FIELDS numfields field...` from `start` on, and returns the fields. Raises CommandError."""
    if len(argv) < start + 2 or not is_option(argv[start], b"fields"):
        raise CommandError(_NO_FIELDS)
    count = int64(argv[start + 1], too_few)
    if count < 1:
        raise CommandError(too_few)
    if count != len(argv) - start - 2:
        raise CommandError(_COUNT_MISMATCH)
    return argv[start + 2 :]


def parse_field_expiry(ctx: Context, text: bytes, name: str, unit_ms: int, relative: bool) -> int:
    """Parses a field expiry into Unix milliseconds. Raises CommandError."""
    time, base_ms = int64(text), ctx.clock.now_ms if relative else 0
    if time < 0:
        raise CommandError("ERR invalid expire time, must be >= 0")
    if time > (_LATEST_MS - base_ms) // unit_ms:
        if ctx.session.kind is Kind.PRIMARY:  # Valkey allows later times.
            return _LATEST_MS
        raise CommandError(f"ERR invalid expire time in '{name}' command")
    return time * unit_ms + base_ms


def set_field_expiries(
    ctx: Context,
    key: bytes,
    value: Hash,
    fields: list[bytes],
    at_ms: int,
    condition: int = 0,
    out: ReplyBuilder | None = None,
) -> list[bytes] | None:
    """Sets the expiry of each hash field that meets HEXPIRE's `condition`, and adds HEXPIRE's reply for each
    to `out`. A time in the past deletes the fields. `value` must not be used afterwards.

    Returns the HPEXPIREAT or HDEL to send to replicas, or None if nothing changed or nothing is propagated.
    """
    if isinstance(value, ExpiringHash):
        expiring = value
    else:
        expiring = with_expiries(value)
        ctx.db.replace_value(key, expiring)
    # A replica waits for its primary's HDEL.
    deletes = at_ms <= ctx.clock.now_ms and ctx.db.deletes_expired
    changed = []
    for field in fields:
        position = expiring.locate(field)
        if position < 0:
            reply = NO_FIELD
        elif condition and not allows_expiry(condition, expiring.expiry_at(position), at_ms):
            reply = CONDITION_NOT_MET
        else:
            changed.append(field)
            reply = DELETED if deletes else DONE
            if deletes:
                expiring.delete_at(position)
            else:
                expiring.expire_at(position, max(1, at_ms))
        if out is not None:
            out.integer(reply)
    if not expiring.indexed_at_ms():
        ctx.db.track_field_expiry(key, expiring)
    if not changed:
        return None
    if deletes:
        ctx.server.statistics.expired_fields += len(changed)
        report_removed(ctx, key, b"hdel", len(changed), expiring)
        return [b"HDEL", key, *changed] if ctx.propagates() else None
    ctx.server.replication.note_field_expiry()
    ctx.changed(key, b"hexpire", len(changed))
    if not ctx.propagates():
        return None
    return [b"HPEXPIREAT", key, integer_text(at_ms), b"FIELDS", integer_text(len(changed)), *changed]
