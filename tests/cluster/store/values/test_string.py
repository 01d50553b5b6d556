"""Tests for the encodings of string values."""

from __future__ import annotations

import pytest

from starling.cluster.store.values.string import FloatResult, is_integer, string_encoding


def test_only_canonical_integers_are_recognized() -> None:
    assert is_integer(b"-12")
    assert not is_integer(b"012")


@pytest.mark.parametrize(
    ("value", "encoding"),
    [
        (b"12", "int"),
        (b"012", "embstr"),
        (b"x" * 44, "embstr"),
        (b"x" * 45, "raw"),
        (bytearray(b"12"), "raw"),
        (FloatResult(b"12"), "embstr"),
    ],
)
def test_string_encodings_match_object_encoding(value: bytes | bytearray, encoding: str) -> None:
    assert string_encoding(value) == encoding
