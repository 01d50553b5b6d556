"""Strict integer parsing, equivalent to Redis's string2ll()."""

from __future__ import annotations

import re
from typing import Final

_CANONICAL: Final = re.compile(rb"0|-?[1-9][0-9]{0,18}").fullmatch


def parse_integer(text: bytes) -> int | None:
    """Parses a signed 64-bit integer in canonical form: no plus sign, leading zeros or spaces.

    Returns None for any other text, so formatting the integer always reproduces the input.
    """
    if not _CANONICAL(text):
        return None
    value = int(text)
    return value if -(2**63) <= value < 2**63 else None
