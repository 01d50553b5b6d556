"""Tests that both builds format INFO's fields alike."""

from __future__ import annotations

from random import Random

import pytest

from starling.cluster.server.info_text import InfoText, fixed
from tests.support.pure_python import pure_python

PURE = pure_python("starling.cluster.server.info_text").InfoText


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (0, b"0"),
        (-1, b"-1"),
        (-(2**63), b"-9223372036854775808"),
        (2**64, b"18446744073709551616"),
        (True, b"True"),
        (1.5, b"1.5"),
        ("", b""),
        ("50%s", b"50%s"),
        ("caf\xe9\udcff", b"caf\xc3\xa9\xff"),
        pytest.param("x" * 50_000, b"x" * 50_000, id="long"),
    ],
)
def test_a_value_is_written_as_str_does(value: object, text: bytes) -> None:
    for out in (InfoText(), PURE()):
        out.section("One")
        out.add("a%", value)
        out.extend({"\udcfe": 2})
        out.section("Two")
        assert out.encoded() == b"# One\r\na%:" + text + b"\r\n\xfe:2\r\n\r\n# Two\r\n"


@pytest.mark.parametrize("number", [0, 9, 10, -1, 2**63 - 1, -(2**63)])
def test_a_template_is_filled_in(number: int) -> None:
    for out in (InfoText(), PURE()):
        for _ in range(2000):
            out.fill("id=%s user=%s%s\n", (number, "%s", "caf\xe9\udcff"))
        assert out.encoded() == b"id=%d user=%%scaf\xc3\xa9\xff\n" % number * 2000
        with pytest.raises(TypeError):
            out.fill("id=%s", (1, 2))


def test_no_sections_give_no_text() -> None:
    assert InfoText().encoded() == PURE().encoded() == b""


@pytest.mark.parametrize("decimals", [0, 2, 3, 6, 12])
def test_decimals_are_rounded_as_printf_does(decimals: int) -> None:
    random = Random(decimals)
    values = [0.0, -0.0, -1.5, 0.125, 2.675, 0.9999999, 1e300, float("inf"), float("nan")]
    values += [random.randrange(10 ** random.randrange(18)) / 10 ** random.randrange(9) for _ in range(5000)]
    assert [fixed(value, decimals) for value in values] == [f"{value:.{decimals}f}" for value in values]


def test_taken_fields_have_the_order_of_their_defaults() -> None:
    for out in (InfoText(), PURE()):
        fields = {"c": 1 << 40, "other": 1, "a": "x"}
        out.take(fields, {"a": 0, "b": -1, "c": 0})
        assert (out.encoded(), fields) == (b"a:x\r\nb:-1\r\nc:1099511627776\r\n", {"other": 1})
