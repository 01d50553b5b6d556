"""Tests parsing, adding and formatting of emulated x86 long doubles."""

from __future__ import annotations

import pytest

from starling.cluster.commands.long_doubles import add_long_doubles, format_long_double, long_double
from tests.cluster.commands.preparing import error_from


@pytest.mark.parametrize(
    ("left", "right", "total"),
    [
        (b"0.1", b"0.2", b"0.3"),
        (b"10.50", b"0.1", b"10.6"),
        (b"5.0e3", b"2.0e2", b"5200"),
        (b"3", b"-3", b"0"),
        (b"-0.0", b"-0.0", b"0"),
        (b"0x1p-3", b"0.1", b"0.225"),
        (b"1", b"1e-18", b"1"),
        (b"1e00000000000001", b"1e-000000000001", b"10.1"),
        (b"18446744073709551616", b"1", b"18446744073709551616"),
    ],
)
def test_sums_of_long_doubles(left: bytes, right: bytes, total: bytes) -> None:
    result = add_long_doubles(long_double(left), long_double(right))
    assert result is not None
    assert format_long_double(result) == total


def test_infinite_sums_return_none() -> None:
    assert add_long_doubles(long_double(b"inf"), long_double(b"0")) is None
    assert add_long_doubles(long_double(b"1e4932"), long_double(b"1e4932")) is None


@pytest.mark.parametrize("text", b"|nan|1e5000|1e-5000|1e999999999999| 1|x|0x".split(b"|"))
def test_invalid_long_doubles_are_rejected(text: bytes) -> None:
    assert error_from(lambda: long_double(text)) == "ERR value is not a valid float"
    assert error_from(lambda: long_double(b"1" * 6000)) == "ERR value is not a valid float"


def test_a_large_long_double_is_formatted_without_an_exponent() -> None:
    value = long_double(b"1e4900")
    assert value is not None
    assert len(format_long_double(value)) == 4901
