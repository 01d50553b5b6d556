"""Tests `starling restore` with gzipped files, and with exports of Redis Enterprise and Redis 8.10."""

from __future__ import annotations

import gzip
import random

import pytest

from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.records import StreamRecord
from starling.protocol.rdb.stream_node import StreamNode
from starling.tools.lib.bulk.reading.large_key import LargeKey
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from tests.support.server_process import STARLING
from tests.tools.backup.helpers import FAR_MS, assert_equal, at, commands, contents, fill

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("backup")]

LARGE = random.Random(0).randbytes(400_000)
LARGE_KEY = b"\x00\x05large\x80" + len(LARGE).to_bytes(4, "big") + LARGE
END = b"\xff" + bytes(8)


def test_gzipped_files_and_backups_are_restored(server, tmp_path, starling):
    source, target, folder = server(), server(), tmp_path / "backup"
    fill([source.port], commands(100))
    source.call("SET", "large", LARGE)
    starling("backup", at(source.port), str(folder))
    (plain,) = folder.glob("*.rdb")
    packed = plain.with_name(plain.name + ".gz")
    packed.write_bytes(gzip.compress(plain.read_bytes()))
    plain.unlink()
    for path in (packed, folder):
        target.call("FLUSHALL")
        starling("restore", at(target.port), path, "--yes")
        assert_equal(contents(target.port), contents(source.port))


def test_a_bad_gzip_file_changes_nothing(server, tmp_path, starling):
    target, path, whole = server(), tmp_path / "dump.rdb.gz", gzip.compress(b"REDIS0010" + LARGE_KEY + END)
    for data, reason in (
        (whole[:-3], "the gzip file is truncated"),
        (whole[:-8] + bytes(8), "the gzip file is damaged"),
        (gzip.compress(bytes(100)), "not an RDB file"),
    ):
        path.write_bytes(data)
        assert reason in " ".join(starling("restore", at(target.port), path, "--yes", code=1).err.split())
    assert target.call("DBSIZE") == 0


def test_a_large_key_after_the_opcode_of_redis_enterprise_is_read_in_pieces(tmp_path):
    path = tmp_path / "dump.rdb"
    path.write_bytes(b"REDIS0011\xfc" + FAR_MS.to_bytes(8, "little") + b"\x6b\x05" + LARGE_KEY + END)
    assert [(type(part), part.expire_ms) for part in RdbFile(path).parts()] == [(LargeKey, FAR_MS)]


def test_the_template_hashes_of_redis_8_10_are_restored_after_a_large_key(server, tmp_path, starling):
    target, path = server(), tmp_path / "dump.rdb"
    path.write_bytes(b"REDIS0015\xf2\x07\x01\x01f" + LARGE_KEY + b"\x20\x04user\x07\x01v" + END)
    starling("restore", at(target.port), path, "--yes")
    assert target.call("HGETALL", "user") == [b"f", b"v"]


def test_the_target_decides_whether_an_unknown_version_is_read(launch, tmp_path, starling):
    target, path = launch(STARLING), tmp_path / "dump.rdb"

    def restore(data, code):
        path.write_bytes(data + END)
        return " ".join(starling("restore", at(target.port), path, "--yes", "--replace", code=code).split())

    restore(b"VALKEY081" + LARGE_KEY, 0)
    assert "RDB format version 82" in restore(b"VALKEY082" + LARGE_KEY, 1)
    target.ok("CONFIG", "SET", "rdb-version-check", "relaxed")
    assert "key 'new' in DB 0 has type 24" in restore(b"VALKEY082" + LARGE_KEY + b"\x18\x03new" + LARGE, 1)
    assert "rdbcompression yes" in restore(b"VCS\x01", 1)
    restore(b"VALKEY082" + LARGE_KEY + b"\x00\x01k\x01v", 0)
    assert target.run("GET k") == b"$1\r\nv\r\n"


def test_a_large_stream_may_have_counters_that_xsetid_refuses(server, tmp_path, starling):
    target, path, node = server(), tmp_path / "dump.rdb", StreamNode(1, (b"f",))
    node.append(1, (b"f", LARGE))
    payload = dump_payload(StreamRecord([node], 1, 1, 1, 5, 2**64 - 1, []))
    path.write_bytes(b"REDIS0010" + payload[:1] + b"\x01s" + payload[1:-10] + END)
    starling("restore", at(target.port), path, "--yes")
    assert target.call("XLEN", "s") == 1
