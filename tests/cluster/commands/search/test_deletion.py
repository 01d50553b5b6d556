"""FT.DROPINDEX DD of an index that is too large for one step."""

import pytest

from starling.cluster.commands.search.deletion import ATOMIC_KEYS_MAX
from starling.protocol.resp.types import LATER, OK
from tests.support.engine_harness import Client, EngineHarness

COUNT = ATOMIC_KEYS_MAX + 100
DROP = "FT.DROPINDEX i DD"


def run(client, *lines):
    return [client.call(*line.split()) for line in lines][-1]


class Node:
    def __init__(self):
        self.other = EngineHarness()
        self.client, self.server, self.jobs, self.written = Client(self.other), self.other.server, [], []
        self.server.host.in_foreground = self.jobs.append
        self.server.host.in_background = lambda _job: None
        self.other.engine.observe_writes(self.written.extend)
        run(self.other, *(f"HSET k{n} n {n}" for n in range(COUNT)), "FT.CREATE i SCHEMA n NUMERIC")

    def start(self):
        assert run(self.client, DROP) is LATER
        while run(self.other, "DBSIZE") == COUNT:
            next(self.jobs[0])
        return sorted(run(self.other, "KEYS *"))

    def finish(self):
        list(self.jobs.pop(0))
        return self.client.take_pending()


@pytest.fixture
def node():
    return Node()


def test_keys_that_are_written_meanwhile_stay_on_replicas_too(node):
    first, second, third = node.start()[:3]
    node.other.call("HSET", first, "unindexed", 1)
    node.other.call("SET", second, 1)
    assert node.other.call("EXPIRE", third, 1000) == 0
    node.other.call("HSET", "new", "n", 1)
    assert node.finish() == b"+OK\r\n"
    replica = EngineHarness()
    for _, command in node.written:
        replica.call(*command)
    for each in (node.other, replica):
        assert sorted(run(each, "KEYS *")) == [first, second, b"new"]
        assert each.call("HLEN", first) == 1
        assert not (each.server.search or each.server.queries.deletions)


def test_it_is_atomic_in_a_transaction(node):
    assert run(node.client, "MULTI", DROP, "DBSIZE", "EXEC") == [OK, 0]


def test_it_waits_for_a_pause_and_outlives_its_client(node):
    left = node.start()
    run(node.other, "CLIENT PAUSE 100000 WRITE")
    assert not node.finish() and run(node.other, "DBSIZE") == len(left)
    node.other.engine.close(node.client.session)
    run(node.other, "CLIENT UNPAUSE")
    node.server.queries.tick()
    node.finish()
    assert run(node.other, "DBSIZE") == 0 and not node.server.search


def test_a_repeated_request_succeeds_too(node):
    node.start()
    again = Client(node.other)
    assert run(again, DROP) is LATER
    assert node.finish() + node.finish() == again.take_pending() == b"+OK\r\n"


@pytest.mark.parametrize("change", ["FLUSHALL", "SWAPDB 0 1", "FT.DROPINDEX i"])
def test_it_ends_with_the_contents_of_its_index(node, change):
    key = node.start()[0].decode()
    run(node.other, change, f"HSET {key} n 1")
    assert node.finish().startswith(b"-The index was dropped")
    assert run(node.other, f"EXISTS {key}") == 1


def test_a_role_change_leaves_the_definition(node):
    left = node.start()
    node.server.replication.primary = "127.0.0.1", 1
    assert node.finish().startswith(b"-UNCERTAIN")
    assert len(node.server.databases[0]) == len(left) and not node.server.search.find(b"i").deletions
