from __future__ import annotations

from tests.cluster.node.single import SingleNode


def test_with_an_append_only_file_the_rdb_file_is_left_alone() -> None:
    single = SingleNode()
    single.connect().send(b"SET a 1\r\nSAVE\r\n")
    single.world.kill()
    single.start(appendonly="yes")
    assert single.connect().send(b"GET a\r\n") == b"$-1\r\n"


def test_a_file_that_cannot_be_loaded_anew_is_told_of() -> None:
    single = SingleNode(enable_debug_command="yes")
    raw = single.connect()
    assert raw.send(b"SET a 1\r\nDEBUG RELOAD\r\nGET a\r\n") == b"+OK\r\n+OK\r\n$1\r\n1\r\n"
    single.disk.contents["dump.rdb"] = b"REDIS"
    assert raw.send(b"DEBUG RELOAD NOSAVE\r\n").startswith(b"-ERR Error trying to load the RDB dump")
