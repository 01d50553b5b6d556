"""Tests loading an RDB file that is truncated or has a flipped bit, at every offset. The load must succeed or
fail with a clean error.

For a sample of damaged RDB and AOF files, Starling's file checkers must also agree with redis-check-rdb and
redis-check-aof.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.cluster.store.clock import Clock
from starling.cluster.store.dump import snapshot
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.resp.primitives import encode_command
from starling.tools.check_files.aof import Checker, CheckFailed
from starling.tools.check_files.rdb import check_rdb
from tests.cluster.store.loading import load
from tests.conftest import NO_SERVER, REQUIRED
from tests.support.data_sets import FAR_MS, Command
from tests.support.local import NOW_MS, Local
from tests.support.oracle import to_argv

pytestmark = pytest.mark.parity
CHECK_RDB, CHECK_AOF = shutil.which("redis-check-rdb"), shutil.which("redis-check-aof")
compared = pytest.mark.skipif(CHECK_RDB is None and not REQUIRED, reason=NO_SERVER)
SAMPLE = 40


def small() -> list[Command]:
    """Returns commands that create a small dataset with every type and encoding."""
    lines: list[tuple[bytes | str | int, ...]] = [
        ("SET", "text", "x" * 60),
        ("SET", "number", -12345),
        ("PEXPIREAT", "number", FAR_MS),
        ("RPUSH", "list", "a", 1, "b" * 80),
        ("SADD", "intset", 1, 70000),
        ("SADD", "set", "a", "b"),
        ("ZADD", "zset", "1.5", "a", "inf", "b"),
        ("ZADD", "skiplist", 1, "m" * 70),
        ("HSET", "hash", "f", "v", "g", 7),
        ("HSET", "table", "f", "v" * 70),
        ("XADD", "stream", "5-1", "f", "v"),
        ("XADD", "stream", "6-1", "f", "w"),
        ("XGROUP", "CREATE", "stream", "group", 0),
        ("XREADGROUP", "GROUP", "group", "one", "STREAMS", "stream", ">"),
        ("XDEL", "stream", "5-1"),
    ]
    return list(map(to_argv, lines))


@pytest.fixture(scope="module")
def rdb() -> bytes:
    local = Local()
    for argv in small():
        local.call(*argv)
    return b"".join(snapshot(local.server.databases, {b"redis-ver": b"7.0.15"}))


@pytest.fixture(scope="module")
def aof() -> bytes:
    return b"".join(encode_command(argv) for argv in small())


def flipped(data: bytes, at: int) -> bytes:
    """Returns the data with one bit of the byte at `at` flipped."""
    return data[:at] + bytes((data[at] ^ 1 << at % 8,)) + data[at + 1 :]


def damaged(data: bytes, step: int = 1) -> Iterator[bytes]:
    """Yields two corrupt copies of the data for every `step`-th offset: one truncated there, and one with a
    bit flipped there.
    """
    for at in range(0, len(data), step):
        yield data[:at]
        yield flipped(data, at)


def fresh() -> list[Keyspace]:
    return [Keyspace(Clock(NOW_MS), 0)]


def test_each_damage_to_an_rdb_file_is_found(rdb: bytes) -> None:
    load(rdb, fresh())
    for bad in damaged(rdb):
        with pytest.raises(CorruptFile):
            load(bad, fresh())


def test_without_a_checksum_a_damaged_file_is_refused_or_read(rdb: bytes) -> None:
    bare = rdb[:-8] + bytes(8)
    refused = 0
    for at in range(len(bare) - 8):
        try:
            load(flipped(bare, at), fresh())
        except CorruptFile as error:
            assert 0 <= error.offset <= len(bare)
            refused += 1
    assert 0 < refused < len(bare) - 8


def verdict(tool: str | None, path: Path) -> bool:
    """Returns whether Redis's check tool accepts the file."""
    assert tool is not None
    done = subprocess.run([tool, str(path)], capture_output=True, check=False, stdin=subprocess.DEVNULL)
    return done.returncode == 0


@compared
def test_redis_check_rdb_finds_the_same(rdb: bytes, tmp_path: Path) -> None:
    path = tmp_path / "dump.rdb"
    for bad in (rdb, *damaged(rdb, len(rdb) // SAMPLE)):
        path.write_bytes(bad)
        assert (
            verdict(CHECK_RDB, path)
            is (check_rdb(path, NOW_MS, lambda _: None).error is None)
            is (bad == rdb)
        )


@compared
def test_redis_check_aof_finds_the_same(aof: bytes, tmp_path: Path) -> None:
    path = tmp_path / "file.aof"
    valid = 0
    for bad in (aof, *damaged(aof, len(aof) // SAMPLE)):
        path.write_bytes(bad)
        ours = is_valid(path)
        assert ours is verdict(CHECK_AOF, path), bad
        valid += ours
    assert 1 < valid < SAMPLE


def is_valid(path: Path) -> bool:
    """Returns whether Starling's AOF checker accepts the file."""
    try:
        Checker(lambda _: None, lambda _: False, NOW_MS, False, None).check(path)
    except CheckFailed:
        return False
    return True
