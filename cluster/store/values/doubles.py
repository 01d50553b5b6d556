"""Parses floating-point numbers from strings."""

from __future__ import annotations

_UNDERSCORE = ord("_")


def parse_decimal(text: bytes) -> float:
    """Parses the whole text as a decimal number or an infinity, as C's strtod does.

    Raises ValueError for anything else, including NaN, which no caller accepts.
    """
    if _UNDERSCORE in text or text.strip() != text:
        raise ValueError(text)
    value = float(text)
    if value != value:
        raise ValueError(text)
    return value
