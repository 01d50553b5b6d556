"""Numbers that need not be whole, as strings hold them."""

from __future__ import annotations

_UNDERSCORE = ord("_")


def parse_decimal(text: bytes) -> float:
    """What C's strtod makes of a decimal number, or of an infinity, that is the whole text.

    Raises ValueError, also for NaN, which no caller takes.
    """
    if _UNDERSCORE in text or text.strip() != text:
        raise ValueError(text)
    value = float(text)
    if value != value:
        raise ValueError(text)
    return value
