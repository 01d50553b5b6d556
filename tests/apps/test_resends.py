"""redis-py resends after a timeout or a lost connection. While the replicas stall, that must apply nothing twice."""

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
