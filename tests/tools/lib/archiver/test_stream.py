"""One shard's stream, from a real node."""

import secrets
from functools import partial
from threading import Event

import pytest

from starling.protocol.archiving import NodeState
from starling.protocol.psync import CommandStream
from starling.tools.archive.process import _spawn
from starling.tools.lib.archiver import stream as module
from starling.tools.lib.archiver.clock import Clock
from starling.tools.lib.archiver.connections import Connections
from starling.tools.lib.archiver.context import Context
from starling.tools.lib.archiver.outside import Now
from starling.tools.lib.archiver.stream import Stream
from starling.tools.lib.archiver.warning_log import WarningLog
from starling.tools.lib.archives.objects import Objects
from starling.tools.lib.archives.points import ShardPoint
from starling.tools.lib.client.connection import NO_AUTH
from starling.tools.lib.nodes.layout import Nodes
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
    stream.connect((HOST, node.port), state_of(node))
    until("the handshake", lambda: stream.poll() or not stream.is_connecting)
    return stream.address == (HOST, node.port)


@pytest.fixture
def full(node, monkeypatch):
    """A stream whose buffer is full, with much more to come."""
    monkeypatch.setattr(module, "BUFFER_BYTES_MAX", LIMIT)
    nodes, clock = Nodes((HOST, node.port), NO_AUTH, print), Clock(Now(), None)
    outside = Connections(nodes, partial(_spawn, Event()), secrets.token_hex, print)
    context = Context(outside, Objects(None, "archive"), Now(), clock, WarningLog(print, clock))
    stream = Stream(context, ShardPoint("", "", state_of(node), 0, stream_end=-1))
    assert connect(stream, node)
    for key in KEYS:
        node.ok("SET", key, "x" * LIMIT)
    until("a full buffer", lambda: stream.poll() or stream.buffered_bytes > LIMIT)
    yield stream
    stream.stop()
    nodes.close()


def drained_keys(stream, node):
    end, parser = state_of(node).offset, CommandStream()

    def take():
        stream.poll()
        assert stream.buffered_bytes < 5 * LIMIT
        parser.feed((piece := stream.take(stream.last)[1]).data)
        return piece.offset + len(piece.data) >= end

    until("the whole stream", take)
    return [argv[1] for argv, _ in iter(parser.next, None) if argv[0] == b"SET"]


def test_a_full_buffer_holds_the_stream_back_without_a_loss(full, node):
    assert drained_keys(full, node) == KEYS


def test_a_full_stream_stops_and_continues_at_the_same_byte(full, node):
    full.stop()
    assert full.address is None
    assert connect(full, node)
    assert drained_keys(full, node) == KEYS


def test_a_stream_that_has_left_the_backlog_does_not_continue(full, node):
    full.stop()
    node.ok("CONFIG", "SET", "repl-backlog-size", "16kb")
    until("a trimmed backlog", lambda: int(node.info("replication", "repl_backlog_histlen")) < 10 * LIMIT)
    assert not connect(full, node)
    assert not full.continues_in(state_of(node))
