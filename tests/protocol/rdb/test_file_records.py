"""Tests for the record of one key in an RDB file."""

from starling.protocol.rdb.file_records import KeyRecord


def test_key_records_compare_by_value() -> None:
    key = KeyRecord(0, b"k", [b"v"], 5, 6, 7)  # type: ignore[arg-type]
    assert key == KeyRecord(0, b"k", [b"v"], 5, 6, 7)  # type: ignore[arg-type]
    assert key != KeyRecord(0, b"k", [b"v"], 5, 6)  # type: ignore[arg-type]
    assert repr(key) == "KeyRecord(0, b'k', [b'v'], 5, 6, 7)"
