"""Draws LATENCY GRAPH: one ASCII column per latency spike, four rows high, with its age below."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import zip_longest

COLUMNS = 80
ROWS = 4
LEVELS = "_o#"
"""The characters for the top of a column, from low to high. The rows below the top are "|"."""


def graph(event: str, samples: Iterable[tuple[int, int]], highest_ms: int, now_s: int) -> str:
    """Draws `samples`, (Unix seconds, latency in ms) pairs, oldest first. `highest_ms` is the all-time
    high.
    """
    spikes = list(samples)
    low, high = min(ms for _, ms in spikes), max(ms for _, ms in spikes)
    columns = [_column(ms - low, high - low) + " " + age(now_s - unix_s) for unix_s, ms in spikes]
    blocks = [_lines(columns[pos : pos + COLUMNS]) for pos in range(0, len(columns), COLUMNS)]
    head = f"{event} - high {high} ms, low {low} ms (all time high {highest_ms} ms)\n{'-' * COLUMNS}\n"
    return head + "\n".join(blocks)


def _column(above_ms: int, range_ms: int) -> str:
    """Returns the characters of one column, from top to bottom."""
    steps = ROWS * len(LEVELS)
    bars, level = divmod(min(above_ms * steps // (range_ms or 1), steps - 1), len(LEVELS))
    return (LEVELS[level] + "|" * bars).rjust(ROWS)


def _lines(columns: list[str]) -> str:
    return "".join("".join(line) + "\n" for line in zip_longest(*columns, fillvalue=" "))


def age(seconds: int) -> str:
    """Formats an age in the largest unit that fits, such as "59s", "1m" or "2d"."""
    for unit, unit_s in (("d", 86400), ("h", 3600), ("m", 60)):
        if seconds >= unit_s:
            return f"{seconds // unit_s}{unit}"
    return f"{seconds}s"
