"""Tests the defaults on a primary that has never had a replica, so that no write advances its offset."""

import pytest

from tests.cluster.node.endpoints import Connection
from tests.cluster.node.simulated import formed_cluster, is_error, set_fault


@pytest.fixture
def cluster():
    cluster = formed_cluster(1, primaries=1, real_defaults=True)
    cluster.until(lambda: cluster.hosts[0].node.write_acks.is_alone, 20_000)
    assert cluster.hosts[0].node.replication.backlog is None
    return cluster


def test_a_pipeline_of_writes_waits_for_the_disk_as_one(cluster):
    (host,) = cluster.hosts
    writer, reader = Connection(cluster, host), Connection(cluster, host)
    host.disk.fault = "hanging-fsync"
    writer.send_all(*[("SET", f"key{number}", "value") for number in range(100)])
    cluster.run(20)
    reader.send_all(("GET", "other"), ("GET", "key99"))
    cluster.run(20)
    assert (writer.replies, reader.replies) == ([], [None])
    assert host.node.write_acks.waiting.size_bytes() < 2000
    host.disk.fault = None
    cluster.until(lambda: len(writer.replies) + len(reader.replies) == 102, 2000)
    assert (set(writer.replies), reader.replies) == ({b"OK"}, [None, b"value"])


def test_a_write_that_the_disk_refuses_is_uncertain(cluster):
    (host,) = cluster.hosts
    host.disk.fault = "full"
    assert is_error(
        Connection(cluster, host).call("SET", "key", "value"), b"UNCERTAIN The write could not be"
    )


def test_waits_for_the_disk_show_in_the_latency_monitor(cluster):
    (host,) = cluster.hosts
    client = Connection(cluster, host)
    assert client.call("CONFIG", "SET", "latency-monitor-threshold", "100") == b"OK"
    set_fault([host], "slow", 300)
    assert client.call("SET", "key", "value") == b"OK"
    cluster.run(500)
    assert b"write-wait-disk" in [event[0] for event in client.call("LATENCY", "LATEST")]


def test_a_refused_change_of_appendfsync_releases_no_later_write(cluster):
    (host,) = cluster.hosts
    client = Connection(cluster, host)
    host.disk.fault = "hanging-fsync"
    client.send_all(
        ("CONFIG", "SET", "appendfsync", "no", "metrics-port", host.port), ("SET", "key", "value")
    )
    cluster.run(50)
    assert [is_error(each, b"ERR CONFIG SET failed") for each in client.replies] == [True]
