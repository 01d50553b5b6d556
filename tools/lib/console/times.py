"""Parses times and durations as people type or paste them, and refuses those that have two readings."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
lazy from zoneinfo import ZoneInfo, available_timezones

lazy import durationpy
lazy from dateutil.parser import parse

from starling.tools.lib.errors import AdminError

_MILLISECOND = timedelta(milliseconds=1)
_DAY = timedelta(days=1)
_HALF_YEAR = timedelta(days=183)
_EPOCH = datetime.fromtimestamp(0, UTC)
_AHEAD_MAX = timedelta(hours=1)
"""A time of day that is about to come means today, and not yesterday."""
_EXAMPLE = "2027-01-04T14:03:07Z"
_ZONE_ADVICE = "Z for UTC, or an offset such as +01:00"
# dateutil guesses: it takes 14.30 for a day, reverses the sign in UTC+1, and skips what it has no use for.
# So it gets only texts of this shape, and without their zone.
_TIME = re.compile(
    r"""(?:(?:MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]*,?\s)? (?P<date>[^:]*?) (?:^|[\s:_]|(?<=\d)T)
    (?P<clock>\d\d?:\d\d (?::\d\d (?:[.,]\d+)?)? (?:\s?[AP]M\b)? | (?<=T)\d{4}(?:\d\d(?:\.\d+)?)?)
    (?P<year>\s\d{4})? \s?
    (?: (?:UTC|GMT)?\s? (?P<sign>[+-]) (?P<hours>0?\d|1[0-4]) (?::?(?P<minutes>[0-5]\d))? (?:\s[A-Z]{3,5})?
      | (?P<zone>[A-Z]{1,5}|[A-Z]+(?:/[A-Z_-]+)+) )?
    (?P<late_year>\s\d{4})? (?:\s\(.*\)|;.*\sAGO)?""",
    re.VERBOSE | re.ASCII,
)
_YEAR_FIRST = re.compile(r"\d{4}([-/.])\d\d?\1\d\d?|\d{8}")
_MONTH_NAME = re.compile("JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC")
_LONG_UNITS = {
    "ms": "msecs?|millis(?:econds?)?",
    "s": "sec(?:ond)?s?",
    "m": "min(?:ute)?s?",
    "h": "h(?:ou)?rs?",
    "d": "days?",
    "w": "w(?:ee)?ks?",
    "y": "y(?:ea)?rs?",
}


def parse_time_ms(flag: str, text: str) -> int:
    """Returns Unix milliseconds for a Unix time, `now`, or a time with a zone. Raises AdminError."""
    bare = " ".join(text.upper().split()).strip("\"'[]")
    if unix := re.fullmatch(r"@?([0-9]{10})(?:\.([0-9]+)|([0-9]{3}))?", bare):
        return int(unix[1] + (unix[2] or unix[3] or "").ljust(3, "0")[:3])
    if bare == "NOW":
        return (datetime.now(UTC) - _EPOCH) // _MILLISECOND
    if not (parts := _TIME.fullmatch(bare)):
        raise AdminError(
            f"{flag} needs a time such as {_EXAMPLE}, with colons in the time of day, "
            f"or Unix seconds or milliseconds, not {text!r}"
        )
    try:
        date = f"{parts['date']}{parts['year'] or ''}{parts['late_year'] or ''}".strip(" ,")
        if not date:
            return (_last_occurrence(parts) - _EPOCH) // _MILLISECOND
        time = _local_time(date, parts["clock"])
        return (time.replace(tzinfo=UTC) - _EPOCH - _offset(parts, time)) // _MILLISECOND
    except (ValueError, OverflowError) as error:
        raise AdminError(f"{flag} cannot be {text!r}: {error}") from None


def parse_period_ms(start: str | None, end: str | None) -> tuple[int | None, int | None]:
    """Takes the values of --from and --to. Raises AdminError."""
    from_ms = None if start is None else parse_time_ms("--from", start)
    to_ms = None if end is None else parse_time_ms("--to", end)
    if from_ms is not None and to_ms is not None and from_ms > to_ms:
        raise AdminError(f"--from {start} is after --to {end}")
    return from_ms, to_ms


def _last_occurrence(parts: re.Match[str]) -> datetime:
    """A time of day needs no zone on a machine that runs on UTC, in which the tools print their times."""
    now = datetime.now(UTC)
    time = _local_time(str(now.date()), parts["clock"])
    is_utc = not (parts["sign"] or parts["zone"] or now.astimezone().utcoffset())
    latest = now + _AHEAD_MAX
    return (
        latest
        - (latest - time.replace(tzinfo=UTC) + (timedelta() if is_utc else _offset(parts, time))) % _DAY
    )


def _local_time(date: str, clock: str) -> datetime:
    numbers = sorted(map(len, re.findall(r"\d+", date)))
    if not _YEAR_FIRST.fullmatch(date) and not (_MONTH_NAME.search(date) and numbers in ([1, 4], [2, 4])):
        raise ValueError("it needs a whole date in a clear order, such as 2027-01-04 or 4 Jan 2027")
    # dateutil takes missing fields from the default, and would accept a date whose numbers mean other things.
    first, second = (parse(date, default=datetime(each, 1, each), ignoretz=True) for each in (1, 2))
    if first != second:
        raise ValueError("it needs a day and a year")
    time: datetime = parse(f"{first.date()}T{clock}")
    return time


def _offset(parts: re.Match[str], time: datetime) -> timedelta:
    if sign := parts["sign"]:
        return timedelta(hours=int(sign + parts["hours"]), minutes=int(sign + (parts["minutes"] or "0")))
    if not (name := parts["zone"]):
        raise ValueError(f"it needs a time zone: add {_ZONE_ADVICE}")
    if name in ("Z", "UT", "UTC", "GMT"):
        return timedelta()
    # The hour in which summer time ends occurs twice, under two names.
    keys = [each for each in available_timezones() if "/" not in name or each.upper() == name]
    times = [time.replace(tzinfo=ZoneInfo(key), fold=fold) for key in keys for fold in (0, 1)]
    named = [each for each in times if "/" in name or each.tzname() == name]
    zones, offsets = {each.tzinfo for each in named}, {each.utcoffset() or timedelta() for each in named}
    # People also write CET for the time in Berlin in July, when only Tunis goes by that name.
    in_summer = (each for each in times if each.tzinfo not in zones and each.dst())
    if len(offsets) > 1:
        problem = "has its clocks change at that time" if "/" in name else "is the name of several time zones"
    elif any(not (other := each + _HALF_YEAR).dst() and other.tzname() == name for each in in_summer):
        problem = "may or may not mean summer time on that date"
    elif offsets:
        return offsets.pop()
    else:
        problem = "is no known time zone on that date"
    raise ValueError(f"{name} {problem}; write {_ZONE_ADVICE}")


def parse_duration_ms(flag: str, text: str) -> int:
    """Parses a duration such as 500ms, 1h30m or "7 days". A year has 365 days. Raises AdminError."""
    if re.search(r"\d\s*(M|(?i:mm|mos?|mons?|mths?|months?))(?![A-Za-z])", text):
        raise AdminError(
            f"{flag} cannot be {text!r}: months differ in length, so write days, as in 180d, "
            "or minutes with a small m"
        )
    short = re.sub(r"(?<=[a-z])[\s,]+(and\s+)?(?=\d)|\s+(?=[a-z])", "", text.strip().lower())
    for unit, names in _LONG_UNITS.items():
        short = re.sub(rf"(?<=\d)(?:{names})(?![a-z])", unit, short)
    try:
        duration: timedelta = durationpy.from_str(short)
    except ValueError:
        raise AdminError(
            f"{flag} needs a number and a unit, such as 500ms, 1s, 1h30m or 7d, not {text!r}"
        ) from None
    if duration < timedelta():
        raise AdminError(f"{flag} cannot be negative")
    return round(duration / _MILLISECOND)
