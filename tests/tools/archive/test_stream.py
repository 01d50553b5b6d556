"""One shard's stream, from a real node."""

from threading import Condition

import pytest

from starling.protocol.archiving import NodeState
from starling.protocol.psync import CommandStream
from starling.tools.archive import stream as module
from starling.tools.archive.stream import Stream
from starling.tools.lib.archives.points import ShardPoint
from starling.tools.lib.client.connection import NO_AUTH
from tests.support.connecting import HOST
from tests.support.server_process import STARLING
from tests.support.waiting import until

pytestmark = pytest.mark.e2e
LIMIT = 100_000
KEYS = [b"%d" % number for number in range(30)]


@pytest.fixture
def node(launch):
    return launch(STARLING, "--repl-backlog-size", "10mb")


def state_of(node):
    fields = ("master_replid", "master_repl_offset")
    replication_id, offset = (node.info("replication", each) for each in fields)
    return NodeState(True, replication_id, int(offset))


def connect(stream, node):
    return stream.connect((HOST, node.port), state_of(node), NO_AUTH, "archive")


@pytest.fixture
def full(node, monkeypatch):
    """A stream whose buffer is full, with much more to come."""
    monkeypatch.setattr(module, "BUFFER_BYTES_MAX", LIMIT)
    stream = Stream.begin(ShardPoint("", "", state_of(node), 0), Condition())
    assert connect(stream, node)
    for key in KEYS:
        node.ok("SET", key, "x" * LIMIT)
    until("a full buffer", lambda: stream.buffered_bytes > LIMIT)
    yield stream
    stream.stop()


def drained_keys(stream, node):
    end, parser = state_of(node).offset, CommandStream()

    def take():
        assert stream.buffered_bytes < 5 * LIMIT
        parser.feed((piece := stream.take(end)).data)
        return piece.offset + len(piece.data) == end

    until("the whole stream", take)
    return [argv[1] for argv, _ in iter(parser.next, None) if argv[0] == b"SET"]


def test_a_full_buffer_holds_the_stream_back_without_a_loss(full, node):
    assert drained_keys(full, node) == KEYS


def test_a_full_stream_stops_and_continues_at_the_same_byte(full, node):
    full.stop()
    assert full.address is None
    assert connect(full, node)
    assert full.address == (HOST, node.port)
    assert drained_keys(full, node) == KEYS


def test_a_stream_that_has_left_the_backlog_does_not_continue(full, node):
    full.stop()
    node.ok("CONFIG", "SET", "repl-backlog-size", "16kb")
    until("a trimmed backlog", lambda: int(node.info("replication", "repl_backlog_histlen")) < 10 * LIMIT)
    assert not connect(full, node)
    assert full.address is None
