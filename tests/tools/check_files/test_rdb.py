from __future__ import annotations

import gzip
import tracemalloc
from pathlib import Path

import pytest

from starling.cluster.store.dump import snapshot
from starling.tools.check_files.rdb import check_rdb
from tests.support.engine_harness import NOW_MS, EngineHarness


@pytest.fixture
def file(tmp_path: Path) -> Path:
    harness = EngineHarness()
    harness.call("SET", "a", "1", "PX", 1000)
    harness.call("SET", "b", "1", "PX", 10_000_000)
    harness.call("RPUSH", "l", *range(1000))
    path = tmp_path / "dump.rdb"
    path.write_bytes(b"".join(snapshot(harness.server.databases, {b"redis-ver": b"7.0.15"})))
    return path


def test_valid_file_is_summarised(file: Path) -> None:
    lines: list[str] = []
    found = check_rdb(file, NOW_MS + 5000, lines.append)
    assert (found.error, found.keys, found.expires, found.expired) == (None, 3, 2, 1)
    assert lines[0] == f"[offset 0] Checking RDB file {file}"
    assert "AUX FIELD redis-ver = '7.0.15'" in lines
    assert f"[offset {file.stat().st_size}] \\o/ RDB looks OK! \\o/" in lines
    assert lines[-3:] == ["[info] 3 keys read", "[info] 2 expires", "[info] 1 already expired"]


def test_truncated_file_is_detected(file: Path) -> None:
    whole = file.read_bytes()
    for size in range(0, len(whole), 7):
        file.write_bytes(whole[:size])
        lines: list[str] = []
        error = check_rdb(file, NOW_MS, lines.append).error
        assert error is not None
        assert "--- RDB ERROR DETECTED ---" in lines
        assert f"[offset {error.offset}] {error.reason}" in lines


def test_trailing_data_is_an_error_unless_allowed(file: Path) -> None:
    size = file.stat().st_size
    file.write_bytes(file.read_bytes() + b"more")
    assert check_rdb(file, NOW_MS, lambda _: None).error is not None
    found = check_rdb(file, NOW_MS, lambda _: None, allow_trailing_data=True)
    assert (found.error, found.end) == (None, size)


def test_disabled_checksum_is_not_reported_as_ok(file: Path) -> None:
    whole = file.read_bytes()
    unchecked = f"[offset {len(whole)}] RDB file was saved with checksum disabled: no check performed."
    for data, expected in ((whole, f"[offset {len(whole)}] Checksum OK"), (whole[:-8] + bytes(8), unchecked)):
        file.write_bytes(data)
        lines: list[str] = []
        check_rdb(file, NOW_MS, lines.append)
        assert lines[-5] == expected


def test_a_gzipped_file_is_checked_like_the_plain_one(file: Path) -> None:
    plain: list[str] = []
    check_rdb(file, NOW_MS, plain.append)
    data = file.read_bytes()
    file.write_bytes(gzip.compress(data[:100]) + gzip.compress(data[100:]))
    lines: list[str] = []
    assert check_rdb(file, NOW_MS, lines.append).error is None
    assert lines == plain


def test_damage_to_the_gzip_layer_is_named(file: Path) -> None:
    whole = gzip.compress(file.read_bytes())
    sizes = (2, 11, len(whole) // 2, len(whole) - 8, len(whole) - 1)
    flipped = (whole[:at] + bytes((whole[at] ^ 0xFF,)) + whole[at + 1 :] for at in (2, 11, len(whole) - 6))
    for data in (*(whole[:size] for size in sizes), *flipped):
        file.write_bytes(data)
        error = check_rdb(file, NOW_MS, lambda _: None).error
        assert f"the gzip file is {'truncated' if len(data) < len(whole) else 'damaged'}" in error.reason


def test_a_gzipped_file_is_not_expanded_in_memory(file: Path) -> None:
    with gzip.open(file, "wb", compresslevel=1) as out:
        out.write(b"REDIS0010")
        for _ in range(200):
            out.write(b"\x00\x01k\x80\x00\x04\x00\x00" + bytes(1 << 18))
        out.write(b"\xff" + bytes(8))
    tracemalloc.start()
    try:
        assert check_rdb(file, NOW_MS, lambda _: None).keys == 200
        assert tracemalloc.get_traced_memory()[1] < 10 << 20
    finally:
        tracemalloc.stop()


def test_a_new_type_of_redis_8_10_is_not_called_damage(file: Path) -> None:
    file.write_bytes(b"REDIS0015\x21\x04rate\x05\xff" + bytes(8))
    lines: list[str] = []
    assert check_rdb(file, NOW_MS, lines.append).unsupported == 1
    assert "--- STARLING CANNOT LOAD THIS RDB FILE ---" in lines
