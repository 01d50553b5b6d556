"""Counter commands: INCR, DECR, INCRBY, DECRBY and INCRBYFLOAT."""

from __future__ import annotations

from starling.cluster.commands.float_sums import float_sum
from starling.cluster.commands.tokens import int64
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import WRONG_TYPE, CommandError
from starling.cluster.store.key_entry import KeyEntry, put_in, value_in
from starling.cluster.store.values.integers import integer_text
from starling.cluster.store.values.string import FloatResult, is_integer
from starling.protocol.archiving import FLOAT_SET
from starling.protocol.resp.types import Reply

FLAGS = "WRITE DENYOOM FAST"
KEYS = "RW ACCESS UPDATE"

_INT64_MAX = (1 << 63) - 1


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
    return _add(ctx, key, int64(increment))


@command("DECRBY", "key decrement:integer", group="string", since="1.0.0", flags=FLAGS, keys=KEYS)
def decrby(ctx: Context, key: bytes, decrement: bytes) -> Reply:
    """Subtracts an amount from the integer in a key; a missing key counts as 0."""
    amount = int64(decrement)
    if amount < -_INT64_MAX:
        raise CommandError("ERR decrement would overflow")
    return _add(ctx, key, -amount)


@command("INCRBYFLOAT", "key increment:double", group="string", since="2.6.0", flags=FLAGS, keys=KEYS)
def incrbyfloat(ctx: Context, key: bytes, increment: bytes) -> Reply:
    """Adds a floating-point amount to the number in a key; a missing key counts as 0."""
    return _add_float(ctx, key, increment)


def _add_float(ctx: Context, key: bytes, increment: bytes) -> bytes:
    text = float_sum(digits(ctx.db.lookup_for_write(key)), increment)
    if text is None:
        raise CommandError("ERR increment would produce NaN or Infinity")
    ctx.db.replace_value(key, stored_float(text))
    ctx.changed(key, b"incrbyfloat")
    if ctx.propagates():  # the result, because long double arithmetic differs between machines
        ctx.propagate_as([FLOAT_SET, key, text, b"KEEPTTL"])
    return text


def _add(ctx: Context, key: bytes, amount: int) -> int:
    entry = ctx.db.lookup_for_write(key)
    old = int64(digits(entry))
    if old > _INT64_MAX - amount if amount > 0 else old < -_INT64_MAX - 1 - amount:
        raise CommandError("ERR increment or decrement would overflow")
    total = old + amount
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
    return FloatResult(text) if b"." not in text and is_integer(text) else text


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
