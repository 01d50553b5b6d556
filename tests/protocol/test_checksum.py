"""Tests for the CRC-64 of RDB files and DUMP payloads."""

from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.checksum import crc64


def test_the_published_check_value() -> None:
    assert crc64(b"123456789") == 0xE9C6D914C4B8D9CA
    assert crc64(b"") == 0


@given(st.binary(), st.binary())
def test_the_checksum_can_be_computed_incrementally(first: bytes, second: bytes) -> None:
    assert crc64(second, crc64(first)) == crc64(first + second)
