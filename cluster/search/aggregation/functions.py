"""The functions of APPLY and FILTER."""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from starling.cluster.search.aggregation import times
from starling.cluster.search.aggregation.values import (
    LongInteger,
    Value,
    computed,
    items_of,
    printable,
    to_number,
    to_string,
)
from starling.cluster.search.budget import BYTES_PER_WORK, Budget
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.geohash import distance_m

MAX_STRING_BYTES = 1 << 20
MAX_PIECES = 1024
"""For the separators of split() and the specifiers of format()."""


class Function(NamedTuple):
    """`kinds` has a letter for each argument: s for a string, n for a number, and . for any value."""

    call: Callable[..., Value]
    required: int
    kinds: str
    takes_budget: bool = False


def _numeric(function: Callable[[float], float], value: Value) -> float:
    """Gives the results of C where Python raises an exception."""
    number = to_number(value)
    if number is None:
        return math.nan
    try:
        return computed(function(number.exact)) if type(number) is LongInteger else float(function(number))
    except OverflowError:
        return math.copysign(math.inf, number)
    except ValueError:
        return -math.inf if number == 0 else math.nan


def _substr(text: Value, offset: float, count: float) -> Value:
    if not isinstance(text, bytes):
        raise CommandError("Invalid type for substr. Expected string")
    start, length = (int(max(-(2.0**31), min(each, 2.0**31))) for each in (offset, count))
    if start < 0:
        start += len(text)
    return b"" if start < 0 else text[start : start + length if length >= 0 else length]


def _format(layout: bytes, *values: Value) -> Value:
    pieces, remaining = re.split(rb"(?s)%(.?)", layout, maxsplit=MAX_PIECES), list(values[::-1])
    if b"%" in pieces[-1]:
        raise CommandError(f"format() takes at most {MAX_PIECES} specifiers")
    for at in range(1, len(pieces), 2):
        if pieces[at] == b"%":
            continue
        if not pieces[at]:
            raise CommandError("Bad format string!")
        if not remaining:
            raise CommandError("Not enough arguments for format")
        if pieces[at] != b"s":
            raise CommandError("Unknown format specifier passed")
        value = remaining.pop()
        pieces[at] = b"(null)" if value is None else to_string(value)
    if sum(map(len, pieces)) > MAX_STRING_BYTES:
        raise CommandError(f"format() returns at most {MAX_STRING_BYTES} bytes")
    return b"".join(pieces)


def _split(text: bytes, separators: bytes = b",", stripped: bytes = b" ") -> Value:
    pieces = [text]
    if first := separators[:1]:
        pieces = text.translate(bytes.maketrans(separators, first * len(separators))).split(first, MAX_PIECES)
    if len(pieces) > MAX_PIECES:
        raise CommandError(f"split() returns at most {MAX_PIECES} elements")
    stripped = bytes(set(stripped))  # strip() searches this string once for each byte that it removes.
    return items_of(filter(None, (piece.strip(stripped) for piece in pieces)))


def _contains(budget: Budget, text: bytes, part: bytes) -> Value:
    """Counts the occurrences, including those that overlap."""
    if part.find(part[:1], 1) < 0:
        return float(text.count(part))
    count, at = 0.0, -1
    while (at := text.find(part, at + 1)) >= 0:
        budget.evaluate(BYTES_PER_WORK + len(part))
        count += 1
    return count


def _to_number(value: Value) -> Value:
    number = to_number(value)
    if number is None:
        raise CommandError(f"to_number: cannot convert string '{printable(to_string(value))}'")
    return computed(number)


def _geodistance(*values: Value) -> Value:
    """Each of the two points is a string, or two numbers."""
    parts: list[Value] = []
    for value in values:
        if isinstance(value, bytes) and len(values) < 4 and (len(values) == 2 or to_number(value) is None):
            pair = value.replace(b",", b" ", 1).split(None, 2)
            if len(pair) != 2 or None in map(to_number, pair):
                raise CommandError("Invalid geo string")
            parts += pair
        else:
            parts.append(value)
    numbers = [number for number in map(to_number, parts) if number is not None]
    try:
        return round(distance_m(*numbers) * 100) / 100 if len(parts) == len(numbers) == 4 else math.nan
    except (ValueError, OverflowError):
        return math.nan


FUNCTIONS = {
    b"abs": Function(partial(_numeric, abs), 1, "."),
    **{
        name.encode(): Function(partial(_numeric, getattr(math, name)), 1, ".")
        for name in ("ceil", "floor", "log", "log2", "exp", "sqrt")
    },
    b"upper": Function(lambda text: text.upper() if isinstance(text, bytes) else None, 1, "."),
    b"lower": Function(lambda text: text.lower() if isinstance(text, bytes) else None, 1, "."),
    b"strlen": Function(lambda text: float(len(text)), 1, "s"),
    b"startswith": Function(lambda text, start: float(text.startswith(start)), 2, "ss"),
    b"contains": Function(_contains, 2, "ss", takes_budget=True),
    b"substr": Function(_substr, 3, ".nn"),
    b"format": Function(_format, 1, "s" + "." * MAX_PIECES),
    b"split": Function(_split, 1, "sss"),
    b"to_number": Function(_to_number, 1, "."),
    b"to_str": Function(to_string, 1, "."),
    b"timefmt": Function(times.format_time, 1, ".s"),
    b"parsetime": Function(times.parse_time, 2, "ss"),
    **{name: Function(partial(times.part_of, part), 1, ".") for name, part in times.PARTS.items()},
    b"geodistance": Function(_geodistance, 2, "...."),
}
