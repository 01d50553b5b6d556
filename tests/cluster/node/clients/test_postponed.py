"""Postponed requests under cluster-write-acks, which looks up the request of each reply."""

from starling.cluster.scripting import time_slices
from tests.cluster.node.replication.shard import KEY, Shard


def test_a_write_is_queued_after_waiting_for_a_long_script(monkeypatch):
    monkeypatch.setattr(time_slices, "SLICE_NS", 0)
    shard = Shard(cluster_write_acks="1")
    shard.network.conditions.jitter_us = 0
    other, client = shard.client(shard.primary.host), shard.client(shard.primary.host)
    assert client.call("MULTI") == b"OK"
    other.send("EVAL", "for _ = 1, 1000000 do end", "0")
    assert client.call("SET", KEY, "1") == b"QUEUED"
    assert client.call("EXEC") == [b"OK"]
