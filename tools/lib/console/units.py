"""Formats and parses the counts, sizes and durations that the admin subcommands show and accept."""

from __future__ import annotations

import re
from collections.abc import Sequence

from starling.tools.lib.errors import AdminError

_FACTORS = {"": 1, "b": 1, "k": 10**3, "kb": 2**10, "m": 10**6, "mb": 2**20, "g": 10**9, "gb": 2**30}


def counted(number: int, noun: str, plural: str = "") -> str:
    """Returns a number with its noun, such as "1 key" or "1,000 keys"."""
    return f"{number:,} {noun if number == 1 else plural or noun + 's'}"


def first_few(items: Sequence[object], most: int) -> str:
    """Lists up to `most` items, such as "a, b and 3 more"."""
    return ", ".join(map(str, items[:most])) + (f" and {len(items) - most} more" if items[most:] else "")


def show_bytes(size: float) -> str:
    """Formats a number of bytes, such as "512 B" or "1.5 MB". As in redis.conf, a kB is 1024 bytes."""
    for unit in ("B", "kB", "MB", "GB"):
        if size < 1000:
            return f"{size:.0f} B" if unit == "B" else f"{size:.1f} {unit}"
        size /= 1024
    return f"{size:.1f} TB"


def show_duration(duration_ms: int) -> str:
    """Formats a duration as a flag takes it, in the largest unit that divides it."""
    units = (("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1))
    return next(f"{duration_ms // size}{unit}" for unit, size in units if duration_ms % size == 0)


def parse_bytes(text: str) -> int:
    """Parses a size with the units of redis.conf, such as "10mb". Raises AdminError."""
    match = re.fullmatch(r"([0-9]{1,18})([a-z]*)", text.lower())
    if match is None or match[2] not in _FACTORS:
        raise AdminError(f"'{text}' is not a size: a number of bytes is expected, such as 500kb or 10mb")
    return min(int(match[1]) * _FACTORS[match[2]], 2**63 - 1)
