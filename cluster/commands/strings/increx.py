"""INCREX: increments a counter with optional bounds and expiry, for example for rate limiting.

An out-of-bounds result changes nothing, unless SATURATE clamps it to the bound.

Source: https://redis.io/docs/latest/commands/increx/
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, TypeAlias

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.expirations import StringOptions, expires_now
from starling.cluster.commands.long_doubles import format_long_double, long_double, nearest_long_double
from starling.cluster.commands.strings.counters import FLAGS, KEYS, digits, stored_float
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import NOT_AN_INTEGER, SYNTAX, CommandError
from starling.cluster.store.values.string import INT64_MAX, INT64_MIN
from starling.protocol.resp.types import DoubleText, Reply

if TYPE_CHECKING:
    from fractions import Fraction

_WITH_ARGUMENT: Final = frozenset(
    (b"BYINT", b"BYFLOAT", b"LBOUND", b"UBOUND", b"EX", b"PX", b"EXAT", b"PXAT")
)
_FLAGS: Final = frozenset((b"SATURATE", b"PERSIST", b"ENX"))
_TIMES: Final = (b"EX", b"PX", b"EXAT", b"PXAT")
_AT_MOST_ONE: Final = ((b"BYINT", b"BYFLOAT"), (*_TIMES, b"PERSIST"), (b"PERSIST", b"ENX"))


_Number: TypeAlias = "int | Fraction"


class _Integers:
    """Parses, range-checks and formats a counter that is a signed 64-bit integer."""

    low: _Number = INT64_MIN
    high: _Number = INT64_MAX
    event = b"incrby"
    overflow_error = "ERR applied increment would overflow"

    def parse(self, text: bytes, name: str) -> _Number:
        """Parses the counter's value or a numeric INCREX argument. Raises CommandError, with `name` in the
        message, if the text is not a valid number.
        """
        return integer(text, NOT_AN_INTEGER.replace("value", name))

    def fit(self, value: _Number) -> _Number | None:
        """Returns the result of an increment as the counter's number type can hold it, or None if it
        overflows that type.
        """
        return value if self.low <= value <= self.high else None

    def to_reply(self, value: _Number) -> Reply:
        """Converts a counter value or increment to its form in the INCREX reply."""
        return int(value)

    def to_stored(self, value: _Number) -> bytes:
        """Formats the counter's value as the string to store in its key."""
        return b"%d" % value


class _LongDoubles(_Integers):
    """Parses, range-checks and formats a counter that is an x86 long double (BYFLOAT)."""

    high = ((1 << 64) - 1) << (16384 - 64)
    low = -high
    event = b"incrbyfloat"
    overflow_error = "ERR applied increment would be Infinity"

    def parse(self, text: bytes, name: str) -> _Number:
        found = long_double(text, f"ERR {name} is not a valid float")
        if found is None:
            raise CommandError(
                f"ERR {'BYFLOAT increment' if name == 'Increment' else name} cannot be Infinity"
            )
        return _exact(*found)

    def fit(self, value: _Number) -> _Number | None:
        found = nearest_long_double(value.numerator, value.denominator)
        return None if found is None else _exact(*found)

    def to_reply(self, value: _Number) -> Reply:
        return DoubleText(self._text(value))

    def to_stored(self, value: _Number) -> bytes:
        return stored_float(self._text(value))

    def _text(self, value: _Number) -> bytes:
        found = nearest_long_double(value.numerator, value.denominator)
        assert found is not None, "fit() has already checked the range"
        return format_long_double(found)


def _exact(mantissa: int, scale: int) -> Fraction:
    from fractions import Fraction  # imported here to keep startup fast

    return Fraction(mantissa, 1 << scale) if scale > 0 else Fraction(mantissa << -scale)


@command("INCREX",
         "key increment=[BYFLOAT float:double | BYINT integer:integer] [SATURATE] [LBOUND lowerbound]"
         " [UBOUND upperbound] expiration=[EX seconds:integer | PX milliseconds:integer"
         " | EXAT unix-time-seconds:unix-time | PXAT unix-time-milliseconds:unix-time | PERSIST] [ENX]",
         group="string", since="8.8.0", flags=FLAGS, keys=KEYS)  # fmt: skip
def increx(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Increments a number within bounds, optionally sets its expiry, and returns value and change."""
    options = _options(args)
    numbers = _LongDoubles() if b"BYFLOAT" in options else _Integers()
    step = numbers.parse(options.get(b"BYFLOAT") or options.get(b"BYINT", b"1"), "Increment")
    low = numbers.parse(options[b"LBOUND"], "LBOUND") if b"LBOUND" in options else numbers.low
    high = numbers.parse(options[b"UBOUND"], "UBOUND") if b"UBOUND" in options else numbers.high
    if low > high:
        raise CommandError("ERR LBOUND can't be greater than UBOUND")
    unit = next((each for each in _TIMES if each in options), b"")
    if b"ENX" in options and not unit:
        raise CommandError("ERR ENX flag requires an expiration")
    expire_ms = StringOptions(unit=unit, time=options.get(unit, b"")).expire_ms(ctx, "increx")

    entry = ctx.db.lookup_for_write(key)
    old = numbers.parse(digits(entry), "value")
    total = numbers.fit(old + step) or old + step
    new = min(max(total, low), high)
    if new != total and b"SATURATE" not in options:
        return [numbers.to_reply(old), numbers.to_reply(0)]
    added = numbers.fit(new - old)
    if added is None:
        raise CommandError(numbers.overflow_error)
    old_expire_ms = entry.expire_ms if entry else 0
    sets_expiry = bool(unit) and not (old_expire_ms and b"ENX" in options)
    if sets_expiry and expires_now(ctx, expire_ms):
        if entry:
            ctx.remove(key)
    else:
        at_ms = expire_ms if sets_expiry else 0 if b"PERSIST" in options else old_expire_ms
        _store_result(ctx, key, numbers.to_stored(new), at_ms, numbers.event)
        if sets_expiry or at_ms != old_expire_ms:
            ctx.changed(key, b"expire" if at_ms else b"persist", 0)
    return [numbers.to_reply(new), numbers.to_reply(added)]


def _options(args: Sequence[bytes]) -> dict[bytes, bytes]:
    """Parses INCREX's options into a dict from the uppercase option name to its argument (b"" for a flag).
    Raises CommandError for an unknown, repeated or conflicting option.
    """
    options: dict[bytes, bytes] = {}
    rest = iter(args)
    for arg in rest:
        name = arg.upper()
        argument = next(rest, None) if name in _WITH_ARGUMENT else b"" if name in _FLAGS else None
        if argument is None or name in options:
            raise CommandError(SYNTAX)
        options[name] = argument
    if any(sum(name in options for name in names) > 1 for names in _AT_MOST_ONE):
        raise CommandError(SYNTAX)
    return options


def _store_result(ctx: Context, key: bytes, text: bytes, at_ms: int, event: bytes) -> None:
    """Stores the counter's new value and expiry. Replicas receive a plain SET, so that they do not repeat
    INCREX's bounds check.
    """
    ctx.db.put(key, text, at_ms)
    ctx.changed(key, event)
    ctx.propagate_instead([[b"SET", key, text, *([b"PXAT", b"%d" % at_ms] if at_ms else [])]])
