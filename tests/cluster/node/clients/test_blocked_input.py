"""Tests long pipelines behind a request that waits."""

import pytest

from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.single import SingleNode

POP = b"BLPOP jobs 0\r\n"


def send_writes(raw, numbers):
    for number in numbers:
        raw.send(encode_command([b"RPUSH", b"log", (b"%d" % number).ljust(100_000)]), 5)


def test_the_pipeline_runs_in_order_across_several_blocking_commands(single):
    worker, producer = single.connect(), single.connect()
    worker.send(POP)
    send_writes(worker, range(15))
    worker.send(POP)
    send_writes(worker, range(15, 20))
    producer.send(b"RPUSH jobs a\r\n", 500)
    assert worker.take().endswith(b"".join(b":%d\r\n" % count for count in range(1, 16)))
    send_writes(worker, range(20, 25))
    producer.send(b"RPUSH jobs b\r\n", 500)
    log = producer.send(b"LRANGE log 0 -1\r\n", 500)
    assert list(map(int, log.split()[2::2])) == list(range(25))
    assert single.node.server.buffers.client_bytes() == (0, 0)


@pytest.mark.parametrize("limit", ["client_query_buffer_limit", "maxmemory_clients"])
@pytest.mark.parametrize(
    ("waiting", "is_closed"), [(POP, True), (b"CLIENT PAUSE 60000 WRITE\r\nSET k v\r\n", False)]
)
def test_a_blocked_client_meets_the_limits_and_a_postponed_one_is_paused(limit, waiting, is_closed):
    single = SingleNode(**{limit: "2mb"})
    raw = single.connect()
    raw.send(waiting)
    send_writes(raw, range(25))
    assert raw.is_closed == is_closed
    assert single.node.server.buffers.client_bytes()[0] <= (0 if is_closed else 400_000)
