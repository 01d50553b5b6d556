"""Tests replies whose large strings are sent by reference."""

from random import Random

import pytest

from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.single import SingleNode

VALUE = Random(1).randbytes(300_000)
SET, BULK = encode_command([b"SET", b"k", VALUE]), b"$300000\r\n%b\r\n" % VALUE


@pytest.mark.parametrize("has_replica", [False, True])
def test_a_reply_is_the_stored_string_and_later_writes_leave_it_alone(monkeypatch, has_replica):
    single = SingleNode(repl_diskless_sync_delay="0")
    replica, written = single.connect(), []
    if has_replica:
        replica.send(b"SYNC\r\n", 2000)
    link_type = type(replica.link)
    write = link_type.write
    monkeypatch.setattr(link_type, "write", lambda link, data: (written.append(data), write(link, data)))
    replies = single.connect().send(SET + b"GET k\r\nMGET k no\r\nSETRANGE k 0 new\r\n", 500)
    assert replies == b"+OK\r\n" + BULK + b"*2\r\n" + BULK + b"$-1\r\n:300000\r\n"
    first, second = (each for each in written if each == VALUE)
    assert first is second
    assert (SET in replica.take()) == has_replica


def test_large_strings_count_toward_the_output_limit():
    single = SingleNode(client_output_buffer_limit="normal 500000 0 0")
    raw = single.connect()
    assert raw.send(SET + b"GET k\r\n", 500) == b"+OK\r\n" + BULK
    assert raw.send(b"GET k\r\nGET k\r\nDEL k\r\n") == b""
    assert raw.is_closed
    assert single.connect().send(b"EXISTS k\r\n") == b":1\r\n"


def test_subscribers_and_blocked_clients_get_large_strings(single):
    subscriber, blocked, writer = (single.connect() for _ in range(3))
    subscriber.send(b"SUBSCRIBE c\r\n")
    blocked.send(b"BLPOP l 0\r\nPING\r\n")
    writer.send(encode_command([b"PUBLISH", b"c", VALUE]) + encode_command([b"RPUSH", b"l", VALUE]), 500)
    assert subscriber.take() == encode_command([b"message", b"c", VALUE])
    assert blocked.take() == encode_command([b"l", VALUE]) + b"+PONG\r\n"


def test_a_large_write_survives_in_the_aof():
    single = SingleNode(appendonly="yes", aof_timestamp_enabled="yes")
    single.connect().send(b"SELECT 1\r\nMULTI\r\n" + SET + b"INCR n\r\nEXEC\r\n", 500)
    single.restart()
    assert single.connect().send(b"SELECT 1\r\nGET k\r\nINCR n\r\n", 500) == b"+OK\r\n" + BULK + b":2\r\n"
