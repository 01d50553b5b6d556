"""The basic hash commands: set, read, increment, delete and scan fields.

Source: https://redis.io/docs/latest/commands/?group=hash
"""

from __future__ import annotations

from functools import partial
from random import Random

from starling.cluster.commands.arguments import scan_cursor, scan_options
from starling.cluster.commands.collections import excess_repeats, random_count, report_removed, wrong_arity
from starling.cluster.commands.float_sums import float_sum, is_finite_float
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.server.scan_cursors import MEMBER_BITS, awaits_other_node
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.field_table import FieldTable
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.integers import integer_text
from starling.cluster.store.values.sampling import random_indexes
from starling.protocol.archiving import FLOAT_HSET
from starling.protocol.glob import matcher
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import OK, Reply

_INT64_MAX = (1 << 63) - 1
_NO_FIELDS: list[bytes] = []


def expiry_commands(key: bytes, value: Hash, field: bytes) -> list[list[bytes]]:
    """Returns a list with the HPEXPIREAT that sets an existing field's expiry, or [] if it has none.

    An HSET sent to replicas clears the field's expiry there, so this command must follow it.
    """
    at_ms = value.expiry_at(value.locate(field))
    return [[b"HPEXPIREAT", key, integer_text(at_ms), b"FIELDS", b"1", field]] if at_ms else []


def _for_read(ctx: Context, key: bytes) -> Hash | None:
    return ctx.db.hash_for(key, ctx.argv, writes=False)


def _for_write(ctx: Context, key: bytes) -> Hash:
    value = ctx.db.hash_for(key, ctx.argv, writes=True)
    if value is None:
        value = Hash()
        ctx.db.put(key, value)
    return value


def _whole(ctx: Context, key: bytes) -> Hash | None:
    """Returns a hash for a full scan. It may have expired fields, which the caller must skip."""
    value = ctx.db.hash_for(key, _NO_FIELDS, writes=False)
    if value is not None and _table_with_expired(ctx, value) is not None:
        ctx.db.expire_before_scan(key, value)
    return value


def _table_with_expired(ctx: Context, value: Hash) -> FieldTable | None:
    table = value.table()
    if table is not None and 0 < table.next_ms() <= ctx.clock.now_ms and ctx.db.hides_expired:
        return table
    return None


def _live_indexes(ctx: Context, value: Hash, start: int, stop: int) -> list[int] | None:
    """Returns the indexes in [start, stop) of the fields that have not expired, or None if no field has."""
    table = _table_with_expired(ctx, value)
    if table is None:
        return None
    now_ms, found = ctx.clock.now_ms, []
    for index in range(start, stop):
        at_ms = table.expiry_at(index)
        if not at_ms or at_ms > now_ms:
            found.append(index)
    return found


@command("HSET", "key field_value={field value}+", group="hash", since="2.0.0", flags="WRITE DENYOOM FAST",
         keys="RW UPDATE", complexity="O(1) for each field",
         history=(("4.0.0", "Accepts more than one field and value."),))  # fmt: skip
def hset(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Sets hash fields and returns how many were added."""
    return _set_fields(ctx, key, args, "hset")


@command("HMSET", "key field_value={field value}+", group="hash", since="2.0.0", flags="WRITE DENYOOM FAST",
         keys="RW UPDATE", complexity="O(N) for N fields", doc_flags=("deprecated",),
         deprecated_since="4.0.0", replaced_by="`HSET` with multiple field-value pairs")  # fmt: skip
def hmset(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Sets fields of a hash."""
    _set_fields(ctx, key, args, "hmset")
    return OK


def _set_fields(ctx: Context, key: bytes, args: tuple[bytes, ...], name: str) -> int:
    if len(args) % 2:
        raise wrong_arity(name)
    value = _for_write(ctx, key)
    limits, added = ctx.server.options, 0
    for pos in range(0, len(args), 2):
        added += value.set(args[pos], args[pos + 1], limits)
    ctx.changed(key, b"hset", len(args) // 2)
    return added


@command("HSETNX", "key field value", group="hash", since="2.0.0", flags="WRITE DENYOOM FAST",
         keys="RW INSERT")  # fmt: skip
def hsetnx(ctx: Context, key: bytes, field: bytes, text: bytes) -> Reply:
    """Sets a hash field unless it already exists."""
    return _set_if_missing(ctx, key, field, text)


def _set_if_missing(ctx: Context, key: bytes, field: bytes, text: bytes) -> int:
    value = _for_write(ctx, key)
    if value.locate(field) >= 0:
        return 0
    value.store(field, text, ctx.server.options)
    ctx.changed(key, b"hset")
    return 1


@command("HGET", "key field", group="hash", since="2.0.0", flags="READONLY FAST", keys="RO ACCESS")
def hget(ctx: Context, key: bytes, field: bytes) -> Reply:
    """Returns the value of one hash field."""
    value = _for_read(ctx, key)
    return None if value is None else value.get(field)


@command("HMGET", "key field+", group="hash", since="2.0.0", flags="READONLY FAST", keys="RO ACCESS",
         complexity="O(N) for N fields requested")  # fmt: skip
def hmget(ctx: Context, key: bytes, *fields: bytes) -> Reply:
    """Returns the values of the given hash fields."""
    return _get_fields(ctx, key, fields)


def _get_fields(ctx: Context, key: bytes, fields: tuple[bytes, ...]) -> Reply:
    value = _for_read(ctx, key)
    if value is None:
        return [None] * len(fields)
    out = ctx.reply()
    out.array(len(fields))
    for field in fields:
        value.write_value(out, field)
    return out.finish()


@command("HGETALL", "key", group="hash", since="2.0.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for a hash of N fields", tips=("nondeterministic_output_order",))  # fmt: skip
def hgetall(ctx: Context, key: bytes) -> Reply:
    """Returns every field of a hash with its value."""
    return _get_all(ctx, key, with_fields=True, with_values=True)


@command("HKEYS", "key", group="hash", since="2.0.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for a hash of N fields", tips=("nondeterministic_output_order",))  # fmt: skip
def hkeys(ctx: Context, key: bytes) -> Reply:
    """Returns every field name of a hash."""
    return _get_all(ctx, key, with_fields=True, with_values=False)


@command("HVALS", "key", group="hash", since="2.0.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for a hash of N fields", tips=("nondeterministic_output_order",))  # fmt: skip
def hvals(ctx: Context, key: bytes) -> Reply:
    """Returns every value of a hash."""
    return _get_all(ctx, key, with_fields=False, with_values=True)


def _get_all(ctx: Context, key: bytes, with_fields: bool, with_values: bool) -> Reply:
    value, out = _whole(ctx, key), ctx.reply()
    size = 0 if value is None else value.size()
    live = None if value is None else _live_indexes(ctx, value, 0, size)
    if live is not None:
        size = len(live)
    if with_fields and with_values:
        out.map(size)
    else:
        out.array(size)
    if value is not None:
        if live is None:
            value.write_range(out, 0, size, with_fields, with_values)
        else:
            for index in live:
                value.write_range(out, index, index + 1, with_fields, with_values)
    return out.finish()


@command("HLEN", "key", group="hash", since="2.0.0", flags="READONLY FAST", keys="RO")
def hlen(ctx: Context, key: bytes) -> Reply:
    """Counts the fields of a hash."""
    return _length(ctx, key)


def _length(ctx: Context, key: bytes) -> int:
    value = _whole(ctx, key)
    if value is None:
        return 0
    table = _table_with_expired(ctx, value)
    return value.size() if table is None else table.count - table.count_expired(ctx.clock.now_ms, table.count)


@command("HSTRLEN", "key field", group="hash", since="3.2.0", flags="READONLY FAST", keys="RO")
def hstrlen(ctx: Context, key: bytes, field: bytes) -> Reply:
    """Returns the length in bytes of a hash field's value."""
    value = _for_read(ctx, key)
    if value is None:
        return 0
    position = value.locate(field)
    return 0 if position < 0 else value.value_length_at(position)


@command("HEXISTS", "key field", group="hash", since="2.0.0", flags="READONLY FAST", keys="RO")
def hexists(ctx: Context, key: bytes, field: bytes) -> Reply:
    """Checks whether a hash has a field."""
    value = _for_read(ctx, key)
    return 1 if value is not None and value.locate(field) >= 0 else 0


@command("HDEL", "key field+", group="hash", since="2.0.0", flags="WRITE FAST", keys="RW DELETE",
         complexity="O(N) for N fields to remove",
         history=(("2.4.0", "Accepts more than one field."),))  # fmt: skip
def hdel(ctx: Context, key: bytes, *fields: bytes) -> Reply:
    """Deletes hash fields, and the key if no fields remain."""
    return _delete_fields(ctx, key, fields)


def _delete_fields(ctx: Context, key: bytes, fields: tuple[bytes, ...]) -> int:
    value = ctx.db.hash_for(key, ctx.argv, writes=True)
    if value is None:
        return 0
    count = 0
    for field in fields:
        count += value.delete(field)
    if count:
        report_removed(ctx, key, b"hdel", count, value)
    return count


@command("HINCRBY", "key field increment:integer", group="hash", since="2.0.0", flags="WRITE DENYOOM FAST",
         keys="RW ACCESS UPDATE")  # fmt: skip
def hincrby(ctx: Context, key: bytes, field: bytes, increment: bytes) -> Reply:
    """Adds an integer to a field of a hash; a missing one counts as 0."""
    return _increment(ctx, key, field, int64(increment))


def _increment(ctx: Context, key: bytes, field: bytes, step: int) -> int:
    value = _for_write(ctx, key)
    old = value.get(field)
    start = 0 if old is None else int64(old, "ERR hash value is not an integer")
    if (step > 0 and start > _INT64_MAX - step) or (step < 0 and start < -_INT64_MAX - 1 - step):
        raise CommandError("ERR increment or decrement would overflow")
    total = start + step
    value.store(field, integer_text(total), ctx.server.options)
    ctx.changed(key, b"hincrby")
    return total


@command("HINCRBYFLOAT", "key field increment:double", group="hash", since="2.6.0",
         flags="WRITE DENYOOM FAST", keys="RW ACCESS UPDATE")  # fmt: skip
def hincrbyfloat(ctx: Context, key: bytes, field: bytes, increment: bytes) -> Reply:
    """Adds a number to a field of a hash; a missing one counts as 0."""
    return _increment_float(ctx, key, field, increment)


def _increment_float(ctx: Context, key: bytes, field: bytes, increment: bytes) -> bytes:
    if not is_finite_float(increment):
        raise CommandError("ERR value is NaN or Infinity")
    value = ctx.db.hash_for(key, ctx.argv, writes=True)
    old = None if value is None else value.get(field)
    text = float_sum(b"0" if old is None else old, increment, "ERR hash value is not a float")
    if text is None:
        raise CommandError("ERR increment would produce NaN or Infinity")
    if value is None:
        value = ctx.db.typed_or_new(key, Hash)
    value.store(field, text, ctx.server.options)
    # Propagate the result, because a replica on another CPU might round differently. HSET clears the field's
    # expiry, so propagate the expiry again too.
    if ctx.propagates():
        ctx.propagate_instead([[FLOAT_HSET, key, field, text], *expiry_commands(key, value, field)])
    ctx.changed(key, b"hincrbyfloat")
    return text


@command("HRANDFIELD", "key [options={count:integer [WITHVALUES]}]", group="hash", since="6.2.0",
         flags="READONLY", keys="RO ACCESS", complexity="O(N) for N fields returned",
         tips=("nondeterministic_output",))  # fmt: skip
def hrandfield(ctx: Context, key: bytes, *options: bytes) -> Reply:
    """Returns random fields of a hash, optionally with their values."""
    return _random_fields(ctx, key, options)


def _random_fields(ctx: Context, key: bytes, options: tuple[bytes, ...]) -> Reply:
    with_values = len(options) == 2
    count = random_count(options[0]) if options else -1
    if len(options) > 2 or (with_values and not is_option(options[1], b"withvalues")):
        raise CommandError(SYNTAX)
    if with_values:
        count = random_count(options[0], doubled=True)
    value = _whole(ctx, key)
    live = None if value is None else _live_indexes(ctx, value, 0, value.size())
    if value is None or (live is not None and not live):
        return [] if options else None
    if count < -1 and (excess := excess_repeats(ctx, count, partial(_draw, value, live, with_values))):
        return excess
    found = _draw(value, live, with_values, ctx.server.random, count)
    if not options:
        return found[0]
    out = ctx.reply()
    if with_values and out.is_resp3:
        out.array(len(found) // 2)
        for pos in range(0, len(found), 2):
            out.array(2)
            out.bulk(found[pos])
            out.bulk(found[pos + 1])
    else:
        out.array(len(found))
        out.bulks(found)
    return out.finish()


def _draw(value: Hash, live: list[int] | None, with_values: bool, random: Random, count: int) -> list[bytes]:
    if live is None:
        return value.items_at(random_indexes(random, value.size(), count), with_values)
    return value.items_at([live[each] for each in random_indexes(random, len(live), count)], with_values)


@command("HSCAN", "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [NOVALUES]", group="hash",
         since="2.8.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(1) per call, O(N) for a full scan of N fields",
         tips=("nondeterministic_output",), history=(("7.4.0", "Accepts NOVALUES."),))  # fmt: skip
def hscan(ctx: Context, key: bytes, cursor: bytes, *options: bytes) -> Reply:
    """Iterates over a hash's fields and values with a cursor."""
    return _scan(ctx, key, scan_cursor(cursor), options)


def _scan(ctx: Context, key: bytes, cursor: int, args: tuple[bytes, ...]) -> Reply:
    value = ctx.db.hash_for(key, _NO_FIELDS, writes=False)
    if value is None:
        return [b"0", []]
    options = scan_options(args, takes_type=False, names_option=b"novalues")
    cursors, slot = ctx.server.scan_cursors, key_slot(key)
    position = cursors.position(slot, cursor, MEMBER_BITS)
    start, stop = value.scan_range(position, options.count)
    if start and awaits_other_node(cursor, position):
        return [b"%d" % (cursor + 1), []]
    width, out = 1 if options.names_only else 2, ctx.reply()
    out.array(2)
    out.bulk_integer(cursors.cursor(slot, start, MEMBER_BITS))
    indexes = _live_indexes(ctx, value, start, stop)
    if options.pattern is not None:
        matches, fields = matcher(options.pattern), value.field_range(start, stop)
        if indexes is None:
            indexes = [start + index for index in range(len(fields)) if matches(fields[index])]
        else:
            indexes = [index for index in indexes if matches(fields[index - start])]
    elif indexes is None:
        out.array(width * (stop - start))
        value.write_range(out, start, stop, with_fields=True, with_values=width == 2)
        return out.finish()
    out.array(width * len(indexes))
    out.bulks(value.items_at(indexes, width == 2))
    return out.finish()
