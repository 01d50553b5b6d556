"""Whole numbers as strings hold them."""

from __future__ import annotations

_LONGEST = 20
_ZERO = ord("0")


def parse_integer(text: bytes) -> int:
    """The signed 64-bit integer that text is the one canonical form of. Raises ValueError."""
    if len(text) < _LONGEST - 1 and text.isdigit() and text[0] != _ZERO:
        return int(text)
    if len(text) > _LONGEST:
        raise ValueError(text)
    value = int(text)
    if integer_text(value) != text or not -(1 << 63) <= value < 1 << 63:
        raise ValueError(text)
    return value


def integer_text(value: int) -> bytes:
    """Its digits."""
    return b"%d" % value
