"""Clients resend after a timeout or a lost connection. A stall of the replicas must apply nothing twice."""

from contextlib import ExitStack

import pytest
import redis

from starling.testing import Cluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


def test_a_transaction_and_a_blocking_pop_run_once_while_the_replicas_stall():
    with Cluster(write_acks=1, node_timeout_ms=60_000) as cluster:
        primary = cluster.primary_of("{a}")
        replicas = cluster.replicas_of("{a}")
        with redis.Redis(primary.host, primary.port, socket_timeout=2) as client:
            client.rpush("{a}jobs", *range(10))
            for each in replicas:
                each.pause()
            with pytest.raises(redis.ConnectionError):
                client.pipeline().incr("{a}count").execute()
            with pytest.raises(redis.ResponseError, match="UNCERTAIN"):
                client.blpop("{a}jobs", 1)
            for each in replicas:
                each.resume()
            assert until("the acks", lambda: client.get("{a}count"), despite=redis.ResponseError) == b"1"
            assert client.llen("{a}jobs") == 9


def test_a_plain_write_does_not_wait_as_long_as_a_routed_exec_of_its_batch():
    """A client such as go-redis would time out, and resend it."""
    with Cluster(write_acks=1, node_timeout_ms=60_000, one_address=True) as cluster:
        primary, entry = cluster.primary_of("{a}"), cluster.primary_of("{b}")
        direct = redis.Connection(host=primary.host, port=primary.port, socket_timeout=30)
        routed = redis.Connection(host=entry.host, port=entry.standalone_port, socket_timeout=30)
        with ExitStack() as stack:
            for connection in (direct, routed):
                stack.callback(connection.disconnect)
                connection.send_command("SET", "{a}count", 0)
                connection.read_response()
            for each in (*cluster.replicas_of("{a}"), primary):
                each.pause()
            routed.send_packed_command([b"MULTI\r\nINCR {a}count\r\nEXEC\r\n"])
            assert [routed.read_response() for _ in range(2)] == [b"OK", b"QUEUED"]
            direct.send_command("INCR", "{a}count")
            primary.resume()
            with pytest.raises(redis.ResponseError, match="UNCERTAIN"):
                direct.read_response()
