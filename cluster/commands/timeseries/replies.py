"""Adds samples and labels to a reply. The compiled build uses replies.pyx instead.

In RESP2, a value is a simple string in RedisTimeSeries's notation: 12.5, but 5E-1 and 1E16.
"""

from __future__ import annotations

from struct import iter_unpack

from starling.protocol.doubles import format_shortest
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import Status

_SPECIAL = {b"nan": b"NaN", b"inf": b"Infinity", b"-inf": b"-Infinity", b"0": b"0", b"-0": b"-0"}


def add_rows(out: ReplyBuilder, rows: bytes | bytearray, width: int) -> None:
    out.array(len(rows) // (8 + 8 * width))
    for row in iter_unpack(f"=q{width}d", rows):
        _add_row(out, *row)


def add_sample(out: ReplyBuilder, rows: bytes | bytearray) -> None:
    """Adds one sample, or an empty array."""
    if rows:
        _add_row(out, *next(iter_unpack("=qd", rows)))
    else:
        out.array(0)


def add_labels(out: ReplyBuilder, labels: tuple[bytes, ...]) -> None:
    (out.map if out.is_resp3 else out.array)(len(labels) // 2)
    for at in range(0, len(labels), 2):
        if not out.is_resp3:
            out.array(2)
        out.value(labels[at])
        out.value(labels[at + 1])


def _add_row(out: ReplyBuilder, time: int, *values: float) -> None:
    out.value([time, *(values if out.is_resp3 else map(_text, values))])


def _text(value: float) -> Status:
    text = format_shortest(value)
    if text in _SPECIAL:
        return Status(_SPECIAL[text])
    mantissa, _, exponent = text.lstrip(b"-").partition(b"e")
    whole, _, fraction = mantissa.partition(b".")
    digits = (whole + fraction).lstrip(b"0")
    point, digits = len(digits) - len(fraction) + int(exponent or 0), digits.rstrip(b"0")
    is_plain = 0 < point <= max(len(digits), 16)
    at = point if is_plain else 1
    text = digits[:at].ljust(at, b"0") + (b"." + digits[at:] if digits[at:] else b"")
    return Status(b"-" * (value < 0) + text + (b"" if is_plain else b"E%d" % (point - 1)))
