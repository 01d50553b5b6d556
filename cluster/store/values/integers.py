"""Converts between strings and 64-bit integers."""

from __future__ import annotations

_LONGEST = 20
_ZERO = ord("0")
_SMALL_DIGITS = 3
_SMALL_END = 1000
_SMALL_TEXTS = tuple(b"%d" % value for value in range(_SMALL_END))
_SMALL = {text: value for value, text in enumerate(_SMALL_TEXTS)}
"""Maps b"0" to b"999" to their values. Most arguments are this small, and a lookup is 3 times faster than
int().
"""


def parse_integer(text: bytes) -> int:
    """Parses a signed 64-bit integer in canonical decimal form. Raises ValueError for any other text."""
    if len(text) <= _SMALL_DIGITS and (small := _SMALL.get(text)) is not None:
        return small
    if len(text) < _LONGEST - 1 and text.isdigit() and text[0] != _ZERO:
        return int(text)
    if len(text) > _LONGEST:
        raise ValueError(text)
    value = int(text)
    if integer_text(value) != text or not -(1 << 63) <= value < 1 << 63:
        raise ValueError(text)
    return value


def integer_text(value: int) -> bytes:
    """Formats an integer as decimal digits."""
    return _SMALL_TEXTS[value] if 0 <= value < _SMALL_END else b"%d" % value
