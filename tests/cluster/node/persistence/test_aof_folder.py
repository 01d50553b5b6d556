from __future__ import annotations

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.single import SingleNode

MANIFEST = "appendonlydir/appendonly.aof.manifest"
OLD = encode_command([b"SELECT", b"0"]) + encode_command([b"SET", b"a", b"1"])


def started(contents: dict[str, bytes], **settings: str) -> SingleNode:
    single = SingleNode()
    single.world.kill()
    single.disk.contents.update(contents)
    single.start(**{"appendonly": "yes"} | settings)
    return single


def test_a_single_file_aof_is_migrated_into_the_directory() -> None:
    single = started({"appendonly.aof": OLD})
    assert "appendonly.aof" not in single.disk.contents
    assert single.disk.contents["appendonlydir/appendonly.aof"] == OLD
    assert single.logged("Successfully migrated an old-style AOF configuration")
    assert single.connect().send(b"GET a\r\n") == b"$1\r\n1\r\n"


def test_the_migration_resumes_after_a_crash() -> None:
    manifest = b"file appendonly.aof seq 1 type b\n"
    single = started({"appendonly.aof": OLD, MANIFEST: manifest})
    assert single.connect().send(b"GET a\r\n") == b"$1\r\n1\r\n"


def test_a_single_file_aof_is_ignored_if_the_directory_is_in_use() -> None:
    single = started({})
    single.connect().send(b"SET b 2\r\n")
    single.world.kill()
    single.disk.contents["appendonly.aof"] = OLD
    single.start()
    assert single.disk.contents["appendonly.aof"] == OLD
    assert single.connect().send(b"MGET a b\r\n") == b"*2\r\n$-1\r\n$1\r\n2\r\n"


def test_a_single_file_aof_with_an_rdb_preamble_is_migrated() -> None:
    before = SingleNode()
    before.connect().send(b"SET b 2\r\nSAVE\r\n")
    single = started({"appendonly.aof": before.disk.contents["dump.rdb"] + OLD})
    assert single.connect().send(b"MGET a b\r\n") == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n"
    assert single.logged("Reading the remaining AOF tail...")


def test_an_invalid_manifest_aborts_startup() -> None:
    with pytest.raises(StartError, match="Found an empty AOF manifest"):
        started({MANIFEST: b""})
    with pytest.raises(StartError, match="Found an empty AOF manifest"):
        started({MANIFEST: b""}, appendonly="no")
    with pytest.raises(StartError, match="Unknown AOF file type"):
        started({MANIFEST: b"file a seq 1 type z\n"})


def test_a_manifest_that_lists_missing_files_aborts_startup() -> None:
    text = b"file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n"
    with pytest.raises(StartError, match=r"appendonly\.aof\.1\.base\.rdb for reading: No such file"):
        started({MANIFEST: text})


def test_enabling_the_aof_replaces_stale_files() -> None:
    single = started({})
    single.connect().send(b"SET a old\r\nSAVE\r\n")
    single.restart(appendonly="no")
    raw = single.connect()
    assert raw.send(b"GET a\r\n") == b"$3\r\nold\r\n"
    raw.send(b"SET a new\r\nCONFIG SET appendonly yes\r\n", wait_ms=1000)
    names = {"appendonly.aof.2.base.rdb", "appendonly.aof.2.incr.aof", "appendonly.aof.manifest"}
    others = {"dump.rdb", "appendonlydir.owner", "appendonlydir/appendonly.aof.0.synced"}
    assert set(single.disk.contents) == {f"appendonlydir/{name}" for name in names} | others
    single.restart(appendonly="yes")
    assert single.connect().send(b"GET a\r\n") == b"$3\r\nnew\r\n"


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_stale_history_files_are_removed_at_startup(appendonly: str) -> None:
    single = started({})
    single.world.kill()
    single.disk.contents[MANIFEST] += b"file old.aof seq 1 type h\n"
    single.disk.contents["appendonlydir/old.aof"] = b"nonsense"
    single.start(appendonly=appendonly)
    assert "appendonlydir/old.aof" not in single.disk.contents
    assert b"old.aof" not in single.disk.contents[MANIFEST]


def test_a_server_leaves_the_rewrite_of_one_with_another_prefix_alone():
    single = SingleNode(appendonly="yes", appendfilename="b.aof")
    theirs = "appendonlydir/temp-appendonly.aof.incr"
    single.disk.contents[theirs] = b"their writes"
    single.restart()
    single.connect().send(b"BGREWRITEAOF\r\n", wait_ms=500)
    assert single.logged("Background AOF rewrite finished successfully")
    assert single.disk.contents[theirs] == b"their writes"
