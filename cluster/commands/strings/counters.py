"""Counter commands: INCR, DECR, INCRBY, DECRBY and INCRBYFLOAT."""

from __future__ import annotations

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.long_doubles import add_long_doubles, format_long_double, long_double
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import WRONG_TYPE, CommandError
from starling.cluster.store.table import KeyEntry, put_in, value_in
from starling.cluster.store.values.integers import integer_text
from starling.cluster.store.values.string import INT64_MAX, INT64_MIN, FloatResult, is_integer
from starling.protocol.resp.types import Reply

FLAGS = "WRITE DENYOOM FAST"
KEYS = "RW ACCESS UPDATE"


@command("INCR", "key", group="string", since="1.0.0", flags=FLAGS, keys=KEYS)
def incr(ctx: Context, key: bytes) -> Reply:
    """Adds 1 to the integer in a key; a missing key counts as 0."""
    return _add(ctx, key, 1)


@command("DECR", "key", group="string", since="1.0.0", flags=FLAGS, keys=KEYS)
def decr(ctx: Context, key: bytes) -> Reply:
    """Subtracts 1 from the integer in a key; a missing key counts as 0."""
    return _add(ctx, key, -1)


@command("INCRBY", "key increment:integer", group="string", since="1.0.0", flags=FLAGS, keys=KEYS)
def incrby(ctx: Context, key: bytes, increment: bytes) -> Reply:
    """Adds an amount to the integer in a key; a missing key counts as 0."""
    return _add(ctx, key, integer(increment))


@command("DECRBY", "key decrement:integer", group="string", since="1.0.0", flags=FLAGS, keys=KEYS)
def decrby(ctx: Context, key: bytes, decrement: bytes) -> Reply:
    """Subtracts an amount from the integer in a key; a missing key counts as 0."""
    amount = integer(decrement)
    if amount == INT64_MIN:
        raise CommandError("ERR decrement would overflow")
    return _add(ctx, key, -amount)


@command("INCRBYFLOAT", "key increment:double", group="string", since="2.6.0", flags=FLAGS, keys=KEYS)
def incrbyfloat(ctx: Context, key: bytes, increment: bytes) -> Reply:
    """Adds a floating-point amount to the number in a key; a missing key counts as 0."""
    entry = ctx.db.lookup_for_write(key)
    old = long_double(digits(entry))
    total = add_long_doubles(old, long_double(increment))
    if total is None:
        raise CommandError("ERR increment would produce NaN or Infinity")
    text = format_long_double(total)
    ctx.db.replace_value(key, stored_float(text))
    ctx.changed(key, b"incrbyfloat")
    # Propagate the result, because long double arithmetic differs between machines.
    ctx.propagate_instead([[b"SET", key, text, b"KEEPTTL"]])
    return text


def _add(ctx: Context, key: bytes, amount: int) -> int:
    entry = ctx.db.lookup_for_write(key)
    total = integer(digits(entry)) + amount
    if not INT64_MIN <= total <= INT64_MAX:
        raise CommandError("ERR increment or decrement would overflow")
    text = integer_text(total)
    if entry is None:
        ctx.db.put(key, text)
    else:
        put_in(entry, text)
    ctx.changed(key, b"incrby")
    return total


def stored_float(text: bytes) -> bytes:
    """Returns the string to store for an INCRBYFLOAT result.

    Redis never reports such a result as "int" in OBJECT ENCODING. To match that, a whole number is wrapped in
    FloatResult.
    """
    return FloatResult(text) if is_integer(text) else text


def digits(entry: KeyEntry | None) -> bytes:
    """Returns a counter's text, or b"0" for a missing key. Raises CommandError if it is not a string."""
    if entry is None:
        return b"0"
    value = value_in(entry)
    if type(value) is bytes:
        return value
    if isinstance(value, (bytes, bytearray)):
        return bytes(value)
    raise CommandError(WRONG_TYPE)
