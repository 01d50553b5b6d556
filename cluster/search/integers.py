"""Integers that are too long for a double, such as 64-bit ids."""

from __future__ import annotations

import re
from math import inf

EXACT_LIMIT = 2.0**53
"""From here on, neighboring integers can share a double."""

_INTEGER = re.compile(rb"([-+]?\d{16,39})(?:\.0*)?")


def is_long(number: float) -> bool:
    return EXACT_LIMIT <= abs(number) < inf


def exact_number(number: float, text: bytes) -> float:
    """Returns an int if `text`, which was parsed to `number`, is a long integer. Python compares an int
    with a float exactly.
    """
    match = _INTEGER.fullmatch(text) if is_long(number) else None
    return int(match[1]) if match else number
