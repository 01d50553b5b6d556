"""Tests for parsing floating-point numbers."""

from __future__ import annotations

import math

import pytest

from starling.cluster.store.values.doubles import parse_decimal


@pytest.mark.parametrize(
    "text",
    b"0|7|007|-7|+7|1.5|.5|5.|1e3|-1E-3|000000012345|999999999999999|9999999999999999".split(b"|"),
)
def test_valid_decimals_are_parsed(text: bytes) -> None:
    assert parse_decimal(text) == float(text)


def test_infinities_overflow_and_negative_zero() -> None:
    texts = (b"inf", b"+Infinity", b"-INF", b"1e400", b"-1e400")
    assert [parse_decimal(text) for text in texts] == [math.inf, math.inf, -math.inf, math.inf, -math.inf]
    assert math.copysign(1, parse_decimal(b"-0")) == -1


@pytest.mark.parametrize("text", b"|-|.|e5|1e|1_0| 1|1 |1\n|1\0|0x10|nan|-NaN|x|1x|--1|infin".split(b"|"))
def test_invalid_decimals_are_rejected(text: bytes) -> None:
    with pytest.raises(ValueError):
        parse_decimal(text)
