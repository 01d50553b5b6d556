from __future__ import annotations

from tests.cluster.node.single import SingleNode


def test_debug_pause_cron_stops_active_expiry() -> None:
    single = SingleNode(enable_debug_command="yes")
    raw = single.connect()
    raw.send(b"DEBUG PAUSE-CRON 1\r\nSET k v PX 10\r\n", wait_ms=1000)
    assert raw.send(b"DBSIZE\r\n") == b":1\r\n"
    assert raw.send(b"DEBUG PAUSE-CRON 0\r\n", wait_ms=1000) == b"+OK\r\n"
    assert raw.send(b"DBSIZE\r\n") == b":0\r\n"
