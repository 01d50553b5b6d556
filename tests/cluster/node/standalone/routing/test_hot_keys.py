"""Tests that HOTKEYS covers all shards on standalone-port."""

import pytest

from tests.cluster.node.standalone.routing.cluster import Routed, ask

pytestmark = pytest.mark.slow


def test_the_hottest_keys_of_all_shards_are_merged():
    cluster = Routed(6, replicas=1)
    client, keys = cluster.plain(), cluster.shard_keys()
    assert ask(client, "HOTKEYS GET", "HOTKEYS STOP") == [None, None]
    assert client.call("HOTKEYS", "START", "METRICS", 1, "NET", "SLOTS", 1, 1).startswith(b"ERR SLOTS")
    assert client.call("HOTKEYS", "START", "METRICS", 2, "CPU", "NET", "COUNT", 2) == b"OK"
    ask(client, *(f"SET {key} 1" for count, key in enumerate(keys, 1) for _ in range(count)))
    size = len(f"*3\r\n$3\r\nSET\r\n${len(keys[0])}\r\n{keys[0]}\r\n$1\r\n1\r\n+OK\r\n")
    for host in cluster.hosts:
        (_, [report]) = ask(cluster.plain(host), "HELLO 3", "HOTKEYS GET")
        assert report[b"by-net-bytes"] == [keys[2].encode(), 3 * size, keys[1].encode(), 2 * size]
        assert (report[b"total-net-bytes"], report[b"selected-slots"]) == (6 * size, [[0, 16383]])
    assert client.call("HOTKEYS", "GET")[0][:2] == [b"tracking-active", 1]

    assert cluster.shards[0].call("HOTKEYS", "STOP") == b"OK"
    assert client.call("HOTKEYS", "RESET").startswith(b"ERR hotkey tracking session in progress")
    assert ask(client, "HOTKEYS STOP", "HOTKEYS RESET", "HOTKEYS GET") == [b"OK", b"OK", None]
    assert not any(host.node.errors.count for host in cluster.hosts)
