"""INCREX: a counter that stays within bounds and expires by itself, such as a rate limiter needs.

A result out of bounds changes nothing, unless the client asks for the bound instead.

Source: https://redis.io/docs/latest/commands/increx/
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, TypeAlias

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.expirations import StringOptions, is_over
from starling.cluster.commands.long_doubles import format_long_double, long_double, nearest_long_double
from starling.cluster.commands.strings.counters import FLAGS, KEYS, digits, kept_sum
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
_ALONE: Final = frozenset((b"SATURATE", b"PERSIST", b"ENX"))
_TIMES: Final = (b"EX", b"PX", b"EXAT", b"PXAT")
_AT_MOST_ONE: Final = ((b"BYINT", b"BYFLOAT"), (*_TIMES, b"PERSIST"), (b"PERSIST", b"ENX"))


_Number: TypeAlias = "int | Fraction"


class _Integers:
    """The counter as a signed 64-bit integer."""

    low: _Number = INT64_MIN
    high: _Number = INT64_MAX
    event = b"incrby"
    too_great = "ERR applied increment would overflow"

    def read(self, text: bytes, name: str) -> _Number:
        """Raises CommandError: `name` is not one."""
        return integer(text, NOT_AN_INTEGER.replace("value", name))

    def fit(self, value: _Number) -> _Number | None:
        """The value as it can be kept; None when it is too great."""
        return value if self.low <= value <= self.high else None

    def show(self, value: _Number) -> Reply:
        """As the client sees it."""
        return int(value)

    def keep(self, value: _Number) -> bytes:
        """As the key holds it."""
        return b"%d" % value


class _LongDoubles(_Integers):
    """The counter as an x86 long double: the same operations."""

    high = ((1 << 64) - 1) << (16384 - 64)
    low = -high
    event = b"incrbyfloat"
    too_great = "ERR applied increment would be Infinity"

    def read(self, text: bytes, name: str) -> _Number:
        found = long_double(text, f"ERR {name} is not a valid float")
        if found is None:
            raise CommandError(
                f"ERR {'BYFLOAT increment' if name == 'Increment' else name} cannot be Infinity"
            )
        return _exact(*found)

    def fit(self, value: _Number) -> _Number | None:
        found = nearest_long_double(value.numerator, value.denominator)
        return None if found is None else _exact(*found)

    def show(self, value: _Number) -> Reply:
        return DoubleText(self._text(value))

    def keep(self, value: _Number) -> bytes:
        return kept_sum(self._text(value))

    def _text(self, value: _Number) -> bytes:
        found = nearest_long_double(value.numerator, value.denominator)
        assert found is not None, "it has been fitted"
        return format_long_double(found)


def _exact(mantissa: int, scale: int) -> Fraction:
    from fractions import Fraction  # no node needs it to start

    return Fraction(mantissa, 1 << scale) if scale > 0 else Fraction(mantissa << -scale)


@command("INCREX",
         "key increment=[BYFLOAT float:double | BYINT integer:integer] [SATURATE] [LBOUND lowerbound]"
         " [UBOUND upperbound] expiration=[EX seconds:integer | PX milliseconds:integer"
         " | EXAT unix-time-seconds:unix-time | PXAT unix-time-milliseconds:unix-time | PERSIST] [ENX]",
         group="string", since="8.8.0", flags=FLAGS, keys=KEYS)  # fmt: skip
def increx(ctx: Context, key: bytes, *words: bytes) -> Reply:
    """Adds to a number within bounds, and sets when it expires; says what it is now and what was added."""
    given = _options(words)
    numbers = _LongDoubles() if b"BYFLOAT" in given else _Integers()
    step = numbers.read(given.get(b"BYFLOAT") or given.get(b"BYINT", b"1"), "Increment")
    low = numbers.read(given[b"LBOUND"], "LBOUND") if b"LBOUND" in given else numbers.low
    high = numbers.read(given[b"UBOUND"], "UBOUND") if b"UBOUND" in given else numbers.high
    if low > high:
        raise CommandError("ERR LBOUND can't be greater than UBOUND")
    unit = next((each for each in _TIMES if each in given), b"")
    if b"ENX" in given and not unit:
        raise CommandError("ERR ENX flag requires an expiration")
    expire_ms = StringOptions(unit=unit, time=given.get(unit, b"")).expire_ms(ctx, "increx")

    entry = ctx.db.lookup_for_write(key)
    old = numbers.read(digits(entry), "value")
    total = numbers.fit(old + step) or old + step
    new = min(max(total, low), high)
    if new != total and b"SATURATE" not in given:
        return [numbers.show(old), numbers.show(0)]
    added = numbers.fit(new - old)
    if added is None:
        raise CommandError(numbers.too_great)
    had_ms = entry.expire_ms if entry else 0
    sets_expiry = bool(unit) and not (had_ms and b"ENX" in given)
    if sets_expiry and is_over(ctx, expire_ms):
        if entry:
            ctx.remove(key)
    else:
        at_ms = expire_ms if sets_expiry else 0 if b"PERSIST" in given else had_ms
        _keep(ctx, key, numbers.keep(new), at_ms, numbers.event)
        if sets_expiry or at_ms != had_ms:
            ctx.changed(key, b"expire" if at_ms else b"persist", 0)
    return [numbers.show(new), numbers.show(added)]


def _options(words: Sequence[bytes]) -> dict[bytes, bytes]:
    """The options with their arguments. Raises CommandError."""
    given: dict[bytes, bytes] = {}
    rest = iter(words)
    for word in rest:
        name = word.upper()
        argument = next(rest, None) if name in _WITH_ARGUMENT else b"" if name in _ALONE else None
        if argument is None or name in given:
            raise CommandError(SYNTAX)
        given[name] = argument
    if any(sum(name in given for name in names) > 1 for names in _AT_MOST_ONE):
        raise CommandError(SYNTAX)
    return given


def _keep(ctx: Context, key: bytes, text: bytes, at_ms: int, event: bytes) -> None:
    """Others are told the result: whether it was within bounds is decided once."""
    ctx.db.put(key, text, at_ms)
    ctx.changed(key, event)
    ctx.propagate_instead([[b"SET", key, text, *([b"PXAT", b"%d" % at_ms] if at_ms else [])]])
