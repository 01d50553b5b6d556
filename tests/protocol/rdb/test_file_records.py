from starling.protocol.rdb.file_records import KeyRecord


def test_a_key_has_no_ttl_or_eviction_data_by_default() -> None:
    key = KeyRecord(0, b"k", b"v")
    assert (key.expire_ms, key.idle_s, key.frequency) == (0, None, None)


def test_key_records_compare_by_value() -> None:
    key = KeyRecord(0, b"k", [b"v"], 5, 6, 7)  # type: ignore[arg-type]
    assert key == KeyRecord(0, b"k", [b"v"], 5, 6, 7)  # type: ignore[arg-type]
    assert key != KeyRecord(0, b"k", [b"v"], 5, 6)  # type: ignore[arg-type]
    assert repr(key) == "KeyRecord(0, b'k', [b'v'], 5, 6, 7)"
