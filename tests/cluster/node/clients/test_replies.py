"""Tests the order and the conditions of a client's reply queue."""

from starling.cluster.engine.ack_requirement import READ_TIMEOUT_ERROR, WRITE_TIMEOUT_ERROR, AckRequirement
from starling.cluster.node.clients.replies import ReplyQueue
from starling.protocol.resp.large_bulks import LARGE_BYTES


def write(offset, deadline_ms=100):
    return AckRequirement(offset, 0, deadline_ms, writes=True)


def read(offset, request_ms=0):
    return AckRequirement(offset, request_ms, 100, writes=False)


def queue_of(*requirements):
    """The replies are the numbers from 1 on."""
    queue = ReplyQueue(None)
    for number, requirement in enumerate(requirements, 1):
        queue.add(number, 2, requirement)
    return queue


def take(queue, *progress):
    queue.advance(*progress)
    data = b"".join(queue.ready.references.take_pieces(queue.buffer()))
    queue.drop_ready()
    return data


def test_replies_are_released_in_order():
    queue = queue_of(None, write(10), None, None, write(20))
    assert take(queue, 9, 9, 0, 0) == b":1\r\n"
    assert take(queue, 10, 10, 0, 0) == b":2\r\n:3\r\n:4\r\n"
    assert queue.held_bytes > 400
    assert take(queue, 20, 20, 0, 0) == b":5\r\n"
    assert queue.held_bytes == 0


def test_a_write_needs_enough_replicas_but_a_read_only_the_in_sync_ones():
    queue = queue_of(read(10), write(10))
    assert take(queue, -1, 10, 0, 0) == b":1\r\n"
    assert take(queue, -1, 10, 0, 0) == b""


def test_a_read_waits_for_a_lease_that_covers_it():
    queue = queue_of(read(0, request_ms=50))
    assert take(queue, 10, 10, 49, 60) == b""
    assert take(queue, 10, 10, 50, 60) == b":1\r\n"


def test_a_reply_past_its_deadline_becomes_an_error():
    queue = queue_of(write(10), read(10), None, write(10, deadline_ms=200))
    assert take(queue, -1, -1, 0, 100) == WRITE_TIMEOUT_ERROR + READ_TIMEOUT_ERROR + b":3\r\n"
    assert take(queue, 10, 10, 0, 100) == b":4\r\n"


def test_large_strings_are_released_or_dropped_with_their_replies():
    queue = queue_of()
    queue.add(b"a" * LARGE_BYTES, 2, write(10))
    queue.add(b"b" * LARGE_BYTES, 2, None)
    assert queue.held_reference_bytes == 2 * LARGE_BYTES
    assert take(queue, 0, 0, 0, 100) == WRITE_TIMEOUT_ERROR + b"$%d\r\n%b\r\n" % (
        LARGE_BYTES,
        b"b" * LARGE_BYTES,
    )
    assert queue.held_bytes == queue.held_reference_bytes == 0
