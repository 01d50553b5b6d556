from __future__ import annotations

import math
from operator import attrgetter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.commands.arguments import (
    float64,
    integer,
    integer_between,
    positive,
    scan_cursor,
    scan_options,
)
from starling.protocol.doubles import format_double
from tests.cluster.commands.preparing import error_from


def test_integers_and_their_bounds() -> None:
    assert integer(b"-5") == -5
    assert error_from(lambda: integer(b"05")) == "ERR value is not an integer or out of range"
    assert error_from(lambda: integer(b"x", "ERR other")) == "ERR other"
    assert integer_between(b"3", 3, 3, "ERR no") == 3
    assert error_from(lambda: integer_between(b"4", 3, 3, "ERR no")) == "ERR no"
    assert positive(b"0") == 0
    assert error_from(lambda: positive(b"-1")) == "ERR value is out of range, must be positive"


@pytest.mark.parametrize(
    ("text", "value"),
    [
        (b"1.5", 1.5),
        (b"+5", 5.0),
        (b".5", 0.5),
        (b"5.", 5.0),
        (b"0x1p3", 8.0),
        (b"0XA.8", 10.5),
        (b"-inf", -math.inf),
        (b"Infinity", math.inf),
        (b"1e308", 1e308),
        (b"4.9e-324", 5e-324),
        (b"0e-999", 0.0),
    ],
)
def test_doubles(text: bytes, value: float) -> None:
    assert float64(text) == value


@pytest.mark.parametrize(
    "text", b"|nan|1e400|-1e400|1e-400|0x1p99999| 1|1 |1_0|x|1e|0x|--1|1\0|infin".split(b"|")
)
def test_invalid_doubles_are_rejected(text: bytes) -> None:
    assert error_from(lambda: float64(text)) == "ERR value is not a valid float"


@given(st.floats(allow_nan=False))
def test_doubles_round_trip_through_text(value: float) -> None:
    assert float64(format_double(value)) == value


@pytest.mark.parametrize(
    ("value", "text"), [(0.1, b"0.1"), (3.0, b"3"), (1e19, b"1e+19"), (-math.inf, b"-inf")]
)
def test_doubles_as_redis_prints_them(value: float, text: bytes) -> None:
    assert format_double(value) == text


def test_cursors() -> None:
    assert scan_cursor(b"17") == 17
    assert scan_cursor(b"18446744073709551615") == (1 << 64) - 1
    for bad in (b"x", b"", b"-1", b"+", b"18446744073709551616"):
        assert error_from(lambda bad=bad: scan_cursor(bad)) == "ERR invalid cursor"  # type: ignore[misc]


def test_scan_options() -> None:
    values = attrgetter("count", "pattern", "kind")
    assert values(scan_options([])) == (10, None, None)
    assert values(scan_options([b"MATCH", b"a*", b"count", b"5"])) == (5, b"a*", None)
    assert scan_options([b"match", b"*"]).pattern is None
    assert scan_options([b"TYPE", b"List"], takes_type=True).kind == b"list"
    for bad in ([b"TYPE", b"list"], [b"COUNT", b"0"], [b"COUNT"], [b"x", b"1"]):
        assert error_from(lambda bad=bad: scan_options(bad)) == "ERR syntax error"  # type: ignore[misc]
    assert error_from(lambda: scan_options([b"COUNT", b"x"])) == "ERR value is not an integer or out of range"
