"""Numbers and ranges as clients write them: read as strictly as Redis reads them, and written as it does.

Redis reads integers by its own strict rules (no sign but a minus, no leading zeros, no spaces) and doubles by
C's strtod. Both are kept here exactly, so that a value that one server takes is taken, printed and replicated
alike by the other.
"""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from starling.cluster.spec.errors import NOT_A_FLOAT, NOT_AN_INTEGER, SYNTAX, CommandError
from starling.cluster.store.values.doubles import parse_decimal
from starling.cluster.store.values.integers import parse_integer
from starling.cluster.store.values.ranges import LexRange, ScoreRange
from starling.cluster.store.values.string import INT64_MAX

UINT64_MAX: Final = (1 << 64) - 1

NOT_POSITIVE: Final = "ERR value is out of range, must be positive"

_LONGEST_INTEGER = 20


# Integers


def integer(text: bytes, message: str = NOT_AN_INTEGER) -> int:
    """A signed 64-bit integer. Raises CommandError(message)."""
    try:
        return parse_integer(text)
    except ValueError:
        raise CommandError(message) from None


def integer_between(text: bytes, low: int, high: int, message: str) -> int:
    """An integer within bounds, both included; the same error for one that is none."""
    value = integer(text, message)
    if not low <= value <= high:
        raise CommandError(message)
    return value


def positive(text: bytes, message: str = NOT_POSITIVE) -> int:
    """An integer that is not negative (Redis's word for it is positive)."""
    return integer_between(text, 0, INT64_MAX, message)


# Doubles

DECIMAL = re.compile(
    rb"([+-]?)(?:(\d+)\.?(\d*)|\.(\d+))(?:e([+-]?\d+))?\Z",
    re.IGNORECASE,
)
HEXADECIMAL = re.compile(
    rb"([+-]?)0x(?:([0-9a-f]+)\.?([0-9a-f]*)|\.([0-9a-f]+))(?:p([+-]?\d+))?\Z",
    re.IGNORECASE,
)
INFINITE = re.compile(rb"([+-]?)inf(?:inity)?\Z", re.IGNORECASE)


def strtod(text: bytes) -> float:
    """What C's strtod makes of the whole text: decimal, hexadecimal or an infinity. Raises ValueError.

    A number too great for a double is an infinity, as in C. NaN is refused here, as no caller takes it.
    """
    try:
        return parse_decimal(text)
    except ValueError:
        if HEXADECIMAL.match(text) is None:
            raise
        return _hexadecimal_double(text)


def _hexadecimal_double(text: bytes) -> float:
    try:
        return float.fromhex(text.decode())
    except OverflowError:
        return -math.inf if text[:1] == b"-" else math.inf


def parse_double(text: bytes) -> float:
    """A double or an infinity. Raises ValueError, also where a finite one falls to 0 or beyond all."""
    value = strtod(text)
    if (value - value != 0 and INFINITE.match(text) is None) or (
        value == 0 and text != b"0" and _is_not_zero(text)
    ):
        raise ValueError(text)
    return value


def _is_not_zero(text: bytes) -> bool:
    match = DECIMAL.match(text) or HEXADECIMAL.match(text)
    return match is not None and any((match[group] or b"").strip(b"0") for group in (2, 3, 4))


def double(text: bytes, message: str = NOT_A_FLOAT) -> float:
    """A double. Raises CommandError(message)."""
    try:
        return parse_double(text)
    except ValueError:
        raise CommandError(message) from None


def format_double(value: float) -> bytes:
    """A double as Redis 7.0 prints it: 17 significant digits, "inf", "-inf"."""
    return b"%.17g" % value


# Ranges of sorted sets


def score_range(low: bytes, high: bytes) -> ScoreRange:
    """A range as ZRANGEBYSCORE takes it: "1", "(1", "-inf". Raises CommandError."""
    return ScoreRange(_score_bound(low), _score_bound(high), low.startswith(b"("), high.startswith(b"("))


def _score_bound(text: bytes) -> float:
    """Read by strtod alone, as Redis does here: leading spaces pass, and so does an empty text, as 0."""
    number = text[1:] if text.startswith(b"(") else text
    if 0 in number:
        number = number.partition(b"\0")[0]
    if not number:
        return 0.0
    try:
        return strtod(number.lstrip())
    except ValueError:
        raise CommandError("ERR min or max is not a float") from None


def lex_range(low: bytes, high: bytes) -> LexRange:
    """A range as ZRANGEBYLEX takes it: "-", "[a", "(a", "+". Raises CommandError."""
    low_side, low_member, low_exclusive = _lex_bound(low)
    high_side, high_member, high_exclusive = _lex_bound(high)
    empty = low_side > 0 or high_side < 0
    return LexRange(low_member, high_member, low_exclusive, high_exclusive, empty)


def _lex_bound(text: bytes) -> tuple[int, bytes | None, bool]:
    """(-1, 0 or 1 for "-", a member or "+"; the member; whether it is excluded)."""
    if text in (b"-", b"+"):
        return (-1 if text == b"-" else 1), None, False
    if text[:1] in (b"[", b"("):
        return 0, text[1:], text[:1] == b"("
    raise CommandError("ERR min or max not valid string range item")


# SCAN and its kin

_CURSOR = re.compile(rb"([+-]?)(\d*)\Z")


def scan_cursor(text: bytes) -> int:
    """A cursor, read as C's strtoul reads it. Raises CommandError."""
    match = _CURSOR.match(text.partition(b"\0")[0])
    value = int(match[2][-_LONGEST_INTEGER - 1 :] or 0) if match else UINT64_MAX + 1
    if match is None or value > UINT64_MAX or (match[1] and not match[2]):
        raise CommandError("ERR invalid cursor")
    return -value & UINT64_MAX if match[1] == b"-" else value


@dataclass(frozen=True, slots=True)
class ScanOptions:
    """`pattern` is None when every member matches; `kind` is what SCAN's TYPE asks for."""

    count: int = 10
    pattern: bytes | None = None
    kind: bytes | None = None


def scan_options(words: Sequence[bytes], *, takes_type: bool = False) -> ScanOptions:
    """[MATCH pattern] [COUNT count], and TYPE for SCAN itself. Raises CommandError."""
    count, pattern, kind = 10, None, None
    for at in range(0, len(words), 2):
        if at + 1 == len(words):
            raise CommandError(SYNTAX)
        word, value = words[at].lower(), words[at + 1]
        if word == b"count":
            count = integer(value)
            if count < 1:
                raise CommandError(SYNTAX)
        elif word == b"match":
            pattern = None if value == b"*" else value
        elif word == b"type" and takes_type:
            kind = value.lower()
        else:
            raise CommandError(SYNTAX)
    return ScanOptions(count, pattern, kind)


def check_flush_mode(words: tuple[bytes, ...], wrong: str) -> None:
    """Of what removes a lot: [ASYNC | SYNC]. Raises CommandError."""
    if len(words) > 1 or any(word.upper() not in (b"SYNC", b"ASYNC") for word in words):
        raise CommandError(wrong)
