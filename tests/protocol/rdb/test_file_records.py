from starling.protocol.rdb.file_records import KeyRecord


def test_a_key_lives_for_ever_unless_told() -> None:
    key = KeyRecord(0, b"k", b"v")
    assert (key.expire_ms, key.idle_s, key.frequency) == (0, None, None)


def test_keys_that_say_the_same_are_equal() -> None:
    key = KeyRecord(0, b"k", [b"v"], 5, 6, 7)  # type: ignore[arg-type]
    assert key == KeyRecord(0, b"k", [b"v"], 5, 6, 7)  # type: ignore[arg-type]
    assert key != KeyRecord(0, b"k", [b"v"], 5, 6)  # type: ignore[arg-type]
    assert repr(key) == "KeyRecord(0, b'k', [b'v'], 5, 6, 7)"
