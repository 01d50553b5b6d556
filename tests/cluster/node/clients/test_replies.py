"""Tests the order and the conditions of a client's reply queue."""

import pytest

from starling.cluster.engine.requirement import READ_TIMEOUT_ERROR, WRITE_TIMEOUT_ERROR, Requirement
from starling.cluster.node.clients.replies import ReplyQueue
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.resp.large_bulks import LARGE_BYTES
from tests.cluster.node.single import SingleNode


@pytest.fixture
def take():
    node = SingleNode().node

    def take(queue, *, acknowledged=-1, confirmed=-1, stored_bytes=0, now_ms=0):
        node.write_acks.acknowledged, node.write_acks.confirmed = acknowledged, confirmed
        node.server.stored.advance(stored_bytes, 0)
        queue.advance(node.reply_rules, now_ms)
        data = b"".join(queue.ready.references.take_pieces(queue.buffer()))
        queue.drop_ready()
        return data

    return take


def read(offset, request_ms=0, deadline_ms=100, aof_bytes=0):
    """The read lease of a standalone node ends at time 0."""
    need = Requirement(aof_bytes)
    need.offset, need.request_ms, need.deadline_ms = offset, request_ms, deadline_ms
    return need


def write(offset, **more):
    need = read(offset, **more)
    need.writes = True
    return need


def queue_of(*requirements):
    """The replies are the numbers from 1 on."""
    queue = ReplyQueue(None)
    for number, requirement in enumerate(requirements, 1):
        queue.add(number, 2, requirement)
    return queue


def test_replies_are_released_in_order(take):
    queue = queue_of(None, write(10), None, None, write(20))
    assert take(queue, acknowledged=9) == b":1\r\n"
    assert take(queue, acknowledged=10) == b":2\r\n:3\r\n:4\r\n"
    assert queue.held_bytes > 400
    assert take(queue, acknowledged=20) == b":5\r\n"
    assert queue.held_bytes == 0


def test_a_write_needs_enough_replicas_but_a_read_only_the_in_sync_ones(take):
    queue = queue_of(read(10), write(10))
    assert take(queue, confirmed=10) == b":1\r\n"
    assert take(queue, confirmed=10) == b""


def test_a_read_waits_for_a_lease_that_covers_it(take):
    queue = queue_of(read(0, request_ms=0), read(0, request_ms=1))
    assert take(queue, acknowledged=10, confirmed=10) == b":1\r\n"


def test_a_reply_past_its_deadline_becomes_an_error(take):
    queue = queue_of(write(10), read(10), None, read(10, deadline_ms=200))
    assert take(queue, now_ms=100) == WRITE_TIMEOUT_ERROR + READ_TIMEOUT_ERROR + b":3\r\n"
    assert take(queue, acknowledged=10, confirmed=10, now_ms=100) == b":4\r\n"


def test_a_failed_read_invites_no_resend_of_a_pipeline_with_a_later_write(take):
    queue = queue_of(read(10), write(10, deadline_ms=200))
    assert take(queue, now_ms=100) == b"-%b\r\n" % Uncertain.BEFORE_WRITE.error()
    assert take(queue, acknowledged=10, now_ms=100) == b":2\r\n"


def test_a_reply_waits_for_the_disk_beyond_its_deadline(take):
    queue = queue_of(write(10, aof_bytes=50))
    assert take(queue, acknowledged=10, stored_bytes=49, now_ms=200) == b""
    assert take(queue, acknowledged=10, stored_bytes=50, now_ms=200) == b":1\r\n"


def test_large_strings_are_released_or_dropped_with_their_replies(take):
    queue = queue_of()
    queue.add(b"a" * LARGE_BYTES, 2, write(10))
    queue.add(b"b" * LARGE_BYTES, 2, None)
    assert queue.held_reference_bytes == 2 * LARGE_BYTES
    assert take(queue, now_ms=100) == WRITE_TIMEOUT_ERROR + b"$%d\r\n%b\r\n" % (
        LARGE_BYTES,
        b"b" * LARGE_BYTES,
    )
    assert queue.held_bytes == queue.held_reference_bytes == 0
