"""Tests for integer parsing and formatting, in whichever build is running."""

from __future__ import annotations

import pytest

from starling.cluster.store.values.integers import integer_text, parse_integer


@pytest.mark.parametrize(
    "text",
    [b"0", b"7", b"-7", b"9223372036854775807", b"-9223372036854775808", b"999999999999999999", b"-100"],
)
def test_canonical_integers_round_trip(text: bytes) -> None:
    assert integer_text(parse_integer(text)) == text == b"%d" % int(text)


@pytest.mark.parametrize(
    "text",
    b"|-|--1|+1|01|-0| 1|1 |1_0|1.0|0x1|x|9223372036854775808|-9223372036854775809".split(b"|"),
)
def test_non_canonical_text_is_rejected(text: bytes) -> None:
    with pytest.raises(ValueError):
        parse_integer(text)


def test_a_very_long_digit_string_is_rejected() -> None:
    with pytest.raises(ValueError):
        parse_integer(b"9" * 5000)


def test_integers_beyond_64_bits_are_formatted() -> None:
    assert integer_text(-(2**80)) == b"%d" % -(2**80)
