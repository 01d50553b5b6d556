"""Imports a Redis 8.8 with types that Starling cannot hold."""

import subprocess

import pytest
import redis

from starling.testing import Cluster
from starling.tools.importing.copying import Copy
from starling.tools.importing.skipped_keys import SkippedKeys

pytestmark = pytest.mark.e2e


def test_an_import_can_skip_such_keys(launch, tmp_path, monkeypatch, starling):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    peer, vector = launch("redis-8.8"), "VADD {} VALUES 2 1 2 e".format
    peer.run("MSET kept 1 renamed 1 copied 1 restored 1", *map(vector, ("odd", "a", "b", "c", "d")))
    catch_up = Copy.catch_up

    def after_writes(self, drain):
        monkeypatch.setattr(Copy, "catch_up", catch_up)
        peer.run(vector("new"), "EXPIRE new 600", "RENAME a renamed", "DEL copied", vector("copied"), "DEL b")
        peer.run("VREM c e", "RPUSH c x", "RENAME c list", "MOVE d 1", "SET d 1")
        with redis.Redis(port=peer.port) as client:
            client.restore("restored", 0, client.dump("new"), replace=True)
        catch_up(self, drain)

    monkeypatch.setattr(Copy, "catch_up", after_writes)
    with Cluster(primaries=1, replicas=0, unsharded=True) as cluster:
        sides = "import", f"127.0.0.1:{peer.port}", f"127.0.0.1:{cluster.nodes[0].port}", "--yes"
        assert "Pass --skip-unsupported" in starling(*sides, code=1)
        output = starling(*sides, "--skip-unsupported")
        with redis.Redis(port=cluster.nodes[0].port) as client:
            assert sorted(client.keys()) == [b"d", b"kept", b"list"]
    assert "lacks 6 keys of unsupported types" in output
    other = launch("redis-8.8")
    with next(tmp_path.glob("starling-skipped-*")).open("rb") as file:
        subprocess.run(["redis-cli", "-p", str(other.port), "--pipe"], stdin=file, check=True)
    with redis.Redis(port=other.port) as client:
        assert sorted(client.keys()) == [b"copied", b"new", b"odd", b"renamed", b"restored"]
        assert client.ttl("new") > 0 and client.info("keyspace")["db1"]["keys"] == 1


def test_a_copy_of_a_skipped_key_is_skipped():
    """Redis cannot copy a vector set, but it can copy the keys of some modules."""
    skipped = SkippedKeys()
    skipped.names.add((0, b"odd"))
    writes = [(0, [b"COPY", b"odd", b"copied", b"REPLACE"])]
    assert [*skipped.filtered(writes, frozenset())] == [(0, [b"DEL", b"copied"])]
    assert skipped.names == {(0, b"odd"), (0, b"copied")}
