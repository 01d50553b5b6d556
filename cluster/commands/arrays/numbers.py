"""Reads array elements as numbers, and prints the results of AROP.

The arithmetic is decimal and exact, so 0.1 + 0.2 - 0.3 is 0. Redis mixes doubles and long doubles.
"""

from __future__ import annotations

from decimal import Context, Decimal

from starling.cluster.commands.arguments import DECIMAL, HEXADECIMAL, INFINITE
from starling.cluster.store.arrays.slices import Walk

UNITS = 10**18
EXACT = Context(prec=100, traps=[])
_PRINTED = Context(prec=17, traps=[])
_UNITS = UNITS
_DIGITS_MAX = 18
_TEXT_BYTES_MAX = 5 * 1024
_LARGEST, _SMALLEST = Decimal("1.1897314953572317e4932"), Decimal("1.9e-4951")
"""The range of a long double, outside of which a text is no number for Redis."""


class Number:
    """A decimal is `whole + fraction / UNITS`, and both have its sign. One that does not fit is `other`."""

    __slots__ = ("fraction", "other", "whole")

    whole: int
    fraction: int
    other: Decimal | None

    def read(self, walk: Walk) -> bool:
        """Takes the value of an element that is stored as text. Returns False if that is no number."""
        data, at, end = walk.part, walk.start, walk.end
        sign = -1 if at < end and data[at] == 45 else 1
        at += sign < 0
        first, whole, fraction, unit = at, 0, 0, _UNITS
        while at < end and at - first < _DIGITS_MAX and 48 <= data[at] <= 57:
            whole, at = whole * 10 + (data[at] - 48), at + 1
        has_digits = at > first
        if at < end and data[at] == 46:
            at += 1
            while at < end and unit > 1 and 48 <= data[at] <= 57:
                unit //= 10
                fraction, at, has_digits = fraction + (data[at] - 48) * unit, at + 1, True
        if at == end:
            self.whole, self.fraction, self.other = sign * whole, sign * fraction, None
            return has_digits
        letter = data[at] | 32
        # Most texts fail here. What may follow is a digit, a plus, "inf", an exponent or the x of "0x".
        if not (48 <= letter <= 57 or letter in (43, 105) or (has_digits and letter in (101, 120))):
            return False
        self.other = _unusual(walk.text())
        return self.other is not None


def _unusual(text: bytes) -> Decimal | None:
    if len(text) >= _TEXT_BYTES_MAX:
        return None
    if INFINITE.match(text):
        return Decimal(text.decode())
    if found := DECIMAL.match(text):
        number = EXACT.create_decimal(text.decode())
        is_zero = not b"".join(found.groups(b"")[1:4]).strip(b"0")
        return number if is_zero or _SMALLEST <= number.copy_abs() <= _LARGEST else None
    try:
        return Decimal.from_float(float.fromhex(text.decode())) if HEXADECIMAL.match(text) else None
    except OverflowError:
        return None


def as_decimal(whole: int, fraction: int) -> Decimal:
    return EXACT.scaleb(whole * UNITS + fraction, -18)


def show_plain(whole: int, fraction: int) -> bytes:
    """Like show(as_decimal()), but fast for a number that needs neither rounding nor an exponent."""
    units = whole * UNITS + fraction
    text = (b"%d.%018d" % divmod(abs(units), UNITS)).rstrip(b"0").rstrip(b".")
    if len(text) > 17 or text.startswith(b"0.0000"):
        return show(as_decimal(whole, fraction))
    return b"-" + text if units < 0 else text


def show(number: Decimal) -> bytes:
    """Formats a number like printf's `%.17Lg`."""
    if not number.is_finite():
        return b"%g" % float(number)
    number = _PRINTED.normalize(number)
    if -4 <= (exponent := number.adjusted()) < 17:
        return f"{number:f}".encode()
    return f"{_PRINTED.scaleb(number, -exponent):f}e{exponent:+03}".encode()
