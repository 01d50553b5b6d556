"""Tests that the work around a replicated write stays in compiled code."""

import sys
from collections import Counter

import pytest

from starling.hot_path import IS_COMPILED
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.replication.shard import KEY, Shard

REQUESTS = 20


@pytest.mark.skipif(not IS_COMPILED, reason="needs the compiled build")
@pytest.mark.parametrize(("acks", "appendfsync"), [("0", "everysec"), ("1", "everysec"), ("1", "always")])
def test_no_interpreted_function_runs_for_every_request(acks, appendfsync):
    shard = Shard(shards=1, replicas=2, appendonly="yes", appendfsync=appendfsync, cluster_write_acks=acks)
    shard.write()
    shard.run(2000)
    shard.settle()
    client, rounds = Connection(shard, shard.primary), Counter()
    for _ in range(REQUESTS):
        called = set()

        def record(frame, event, _arg, called=called):
            if event == "call" and frame.f_globals["__name__"].startswith(
                ("starling.cluster", "starling.protocol")
            ):
                called.add(frame.f_code.co_qualname)

        sys.setprofile(record)
        try:
            assert client.call("SET", KEY, "value") == b"OK"
            assert client.call("GET", KEY) == b"value"
        finally:
            sys.setprofile(None)
        rounds.update(called)
    assert [name for name, count in rounds.items() if count == REQUESTS] == []
