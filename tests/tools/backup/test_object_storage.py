"""Tests s3:// locations, and backups in them, against SeaweedFS."""

from __future__ import annotations

import io
import random
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage import retries, s3
from starling.tools.lib.storage.locations import exists, open_location
from tests.tools.backup.helpers import assert_equal, at, before, commands, contents, fill, ports

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("backup")]


def test_one_writer_wins_and_its_object_survives_an_outage(object_storage, monkeypatch):
    monkeypatch.setattr(retries, "PAUSES_S", (0.1, 0.1))
    location = open_location(object_storage.url)

    def create(number):
        try:
            location.create("log/1", io.BytesIO(b"writer %d" % number))
        except FileExistsError:
            return None
        return b"writer %d" % number

    with ThreadPoolExecutor(4) as pool:
        [winner] = filter(None, pool.map(create, range(4)))
    location.create("log/empty", io.BytesIO())
    location.create("logs/other", io.BytesIO(b"x"))
    object_storage.stop()
    with pytest.raises(OSError, match="Connection refused"):
        exists(location, "log/1")
    object_storage.start()
    assert [*location.read("log/1")] == [winner] and [*location.read("log/1", 3)] == [b"wri"]
    assert not b"".join(location.read("log/empty"))
    assert {name: each.size for name, each in location.entries("log").items()} == {"1": 8, "empty": 0}
    assert ([*location.entries("log", limit=1)], [*location.entries("log", after="1")]) == (["1"], ["empty"])
    for _ in range(2):
        location.delete("log/1")
    assert not exists(location, "log/1") and location.entries("none") == {}


def test_a_large_object_is_stored_in_parts_and_only_whole(object_storage):
    location = open_location(object_storage.url)
    data = random.Random(1).randbytes(s3.CONDITIONAL_BYTES + s3.PART_BYTES + 5)

    class Interrupted(io.BufferedReader):
        def read(self, size):
            if chunk := super().read(size):
                return chunk
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        location.create("large", Interrupted(io.BytesIO(data)))
    assert not exists(location, "large")
    location.create("large", io.BufferedReader(io.BytesIO(data)))
    with pytest.raises(FileExistsError):
        location.create("large", io.BytesIO(data[1:]))
    chunks = [*location.read("large")]
    is_equal = b"".join(chunks) == data
    assert is_equal and max(map(len, chunks)) == s3.PART_BYTES


def test_a_failure_never_looks_like_an_empty_location(object_storage, monkeypatch):
    def check(url, message):
        location = open_location(url)
        for call in (exists, retries.Retrying.entries, retries.Retrying.delete):
            with pytest.raises(OSError, match=message) as raised:
                call(location, "log")
            assert not isinstance(raised.value, FileNotFoundError) and "hunter2" not in str(raised.value)

    check("s3://absent/prefix", "NoSuchBucket")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "hunter2")
    check(object_storage.url, "SignatureDoesNotMatch")
    with object_storage.frozen():
        monkeypatch.setenv("AWS_TIMEOUT", "50ms")
        monkeypatch.setattr(retries, "PAUSES_S", ())
        check(object_storage.url, "TimedOut")


def test_unusable_urls_are_explained(object_storage, monkeypatch):
    for url in ("gs://bucket/a", "s3://", "s3://me:hunter2@bucket/a", "s3://bucket/a/../b"):
        with pytest.raises(AdminError) as raised:
            open_location(url)
        assert "hunter2" not in str(raised.value)
    for name in ("AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID"):
        with monkeypatch.context() as patch, pytest.raises(AdminError, match=name):
            patch.setenv(name, object_storage.environment[name] + "\n")
            open_location(object_storage.url)
    monkeypatch.delitem(sys.modules, s3.__name__)
    monkeypatch.setitem(sys.modules, "obstore.store", None)
    with pytest.raises(AdminError, match="pip install obstore"):
        open_location(object_storage.url)


def test_a_cluster_is_backed_up_to_a_url_and_restored(
    object_storage, starling_nodes, server, starling, tmp_path, monkeypatch
):
    fill(ports(starling_nodes), commands(300))
    url, source, target = object_storage.url, at(starling_nodes.nodes[0].port), server()
    (temporary := tmp_path / "temporary").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(temporary))
    assert f"{url} is not a complete backup" in starling("restore", at(target.port), url, code=1)
    assert f"Backed up 300 keys of 3 shards to {url}." in starling("backup", source, url)
    assert "already holds a backup" in starling("backup", source, url, code=1)
    starling("restore", at(target.port), f"{url}/shard-1.rdb", "--yes")
    assert 0 < target.call("DBSIZE") < 300
    assert "Restored and verified 300 keys" in starling("restore", at(target.port), url, "--yes")
    assert_equal(contents(target.port), contents(*ports(starling_nodes)))
    open_location(url).delete("shard-2.rdb")
    assert "shard-2.rdb is missing" in starling("restore", at(target.port), url, "--yes", code=1)
    assert not [*temporary.iterdir()]


def test_a_backup_leaves_other_data_alone_and_a_failed_one_leaves_nothing(
    object_storage, starling_nodes, starling, tmp_path, monkeypatch
):
    url, source = object_storage.url, at(starling_nodes.nodes[0].port)
    for archive in (f"{url}/archive", str(tmp_path / "archive")):
        open_location(archive).create("archive.json", io.BytesIO(b"{}"))
        assert "holds an archive" in starling("backup", source, archive, code=1)

    open_location(url).create("manifest.json.partial", io.BytesIO())
    assert "running or unfinished backup" in starling("backup", source, url, code=1)

    def fail():
        assert open_location(url).entries("failed").keys() == {"manifest.json.partial", "shard-0.rdb"}
        raise PermissionError("broken")

    before(monkeypatch, s3.Bucket, "create", fail, call=2)
    assert "broken" in starling("backup", source, f"{url}/failed", code=1)
    assert open_location(url).entries("failed") == {}
