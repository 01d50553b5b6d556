from __future__ import annotations

from tests.cluster.node.single import SingleNode


def test_debug_reload_reports_a_corrupt_file() -> None:
    single = SingleNode(enable_debug_command="yes")
    raw = single.connect()
    assert raw.send(b"SET a 1\r\nDEBUG RELOAD\r\nGET a\r\n") == b"+OK\r\n+OK\r\n$1\r\n1\r\n"
    single.disk.contents["dump.rdb"] = b"REDIS"
    assert raw.send(b"DEBUG RELOAD NOSAVE\r\n").startswith(b"-ERR Error trying to load the RDB dump")
