"""The time functions of expressions. Times are Unix seconds in UTC, and an invalid one gives null."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta

from starling.cluster.search.aggregation.values import Value, to_number
from starling.cluster.spec.errors import CommandError

MAX_FORMAT_BYTES = 128
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_DIRECTIVE = re.compile(r"%[-_0^]?[A-Za-z%]")
_SHORTHANDS = {
    "%F": "%Y-%m-%d",
    "%T": "%H:%M:%S",
    "%D": "%m/%d/%y",
    "%R": "%H:%M",
    "%r": "%I:%M:%S %p",
    "%e": "%d",
    "%h": "%b",
    "%n": " ",
    "%t": " ",
}
"""The directives of C's strptime that Python's lacks."""

PARTS: dict[bytes, Callable[[datetime], float]] = {
    b"minute": lambda at: at.timestamp() // 60 * 60,
    b"hour": lambda at: at.timestamp() // 3600 * 3600,
    b"day": lambda at: at.timestamp() // 86400 * 86400,
    b"month": lambda at: datetime(at.year, at.month, 1, tzinfo=UTC).timestamp(),
    b"dayofweek": lambda at: at.isoweekday() % 7,
    b"dayofmonth": lambda at: at.day,
    b"dayofyear": lambda at: at.timetuple().tm_yday - 1,
    b"monthofyear": lambda at: at.month - 1,
    b"year": lambda at: at.year,
}


def _moment(seconds: float | None) -> datetime | None:
    try:
        return None if seconds is None else _EPOCH + timedelta(seconds=int(seconds))
    except (OverflowError, ValueError):
        return None


def _decoded(layout: bytes) -> str:
    if len(layout) > MAX_FORMAT_BYTES:
        raise CommandError(f"A time format may have at most {MAX_FORMAT_BYTES} bytes")
    return layout.decode("latin-1")


def part_of(part: Callable[[datetime], float], value: Value) -> Value:
    seconds = to_number(value)
    at = None if seconds is None or seconds < 0 else _moment(seconds)
    return None if at is None else float(part(at))


def format_time(value: Value, layout: bytes = b"%FT%TZ") -> Value:
    at = _moment(to_number(value))
    if at is None:
        return None
    # The C library would compute %s in the host's time zone.
    fixed = {"s": str(int(at.timestamp())), "Z": "GMT"}
    text = _DIRECTIVE.sub(lambda found: fixed.get(found[0][-1]) or at.strftime(found[0]), _decoded(layout))
    return text.encode("latin-1", "replace") or None


def parse_time(text: bytes, layout: bytes) -> Value:
    if layout == b"%s":
        return to_number(text) if text.isdigit() else None
    expanded = _DIRECTIVE.sub(lambda found: _SHORTHANDS.get(found[0], found[0]), _decoded(layout))
    text = text[: 2 * MAX_FORMAT_BYTES]
    # Python refuses a day without a year, where C assumes 1900.
    has_year = any(each[-1] in "YyGcx" for each in _DIRECTIVE.findall(expanded))
    year, directive = ("", "") if has_year else ("1900", "%Y")
    try:
        at = datetime.strptime(year + text.decode("latin-1"), directive + expanded)
    except (ValueError, re.error) as error:
        # As in C, the text may go on after the format has ended.
        before, _, rest = str(error).partition("unconverted data remains: ")
        return parse_time(text[: -len(rest)], layout) if rest and not before else None
    return at.replace(tzinfo=at.tzinfo or UTC, microsecond=0).timestamp()
