"""A write whose copies would exceed the cgroup's limit is refused, because the kernel would kill the node."""

import pytest

from tests.cluster.node.migration.atomic.memory_limits import MB, limit_cgroup
from tests.cluster.node.replication.shard import Shard
from tests.cluster.node.simulated import formed_cluster, is_error

VALUE = b"v" * (4 * MB)


def with_room(host, room_bytes):
    limit_cgroup(host, 1000 * MB, 1000 * MB - room_bytes)
    return host


def lone_node(room_bytes, **settings):
    return with_room(formed_cluster(1, primaries=1, **settings).hosts[0], room_bytes)


@pytest.mark.parametrize(
    "command",
    [
        ("SET", "k", VALUE),
        ("RPUSH", "k", *[VALUE[: MB // 8]] * 32),
        ("EVAL", "return redis.call('SET', KEYS[1], ARGV[1])", "1", "k", VALUE),
    ],
    ids=lambda command: command[0],
)
def test_a_write_needs_room_for_the_aof_buffer(command):
    host = lone_node(3 * MB, appendonly="yes")
    assert is_error(host.call(*command), b"OOM")
    assert host.call("EXISTS", "k") == 0
    assert host.call("SET", "small", "v") == b"OK"
    with_room(host, 10 * MB).call(*command)
    assert host.call("EXISTS", "k") == 1


def test_a_write_that_is_not_copied_needs_no_room():
    assert lone_node(MB, appendonly="no").call("SET", "k", VALUE) == b"OK"


def test_a_transaction_needs_room_for_all_its_writes():
    cluster = formed_cluster(1, primaries=1, appendonly="yes")
    client = cluster.client(with_room(cluster.hosts[0], 7 * MB).host)
    requests = ["MULTI"], ["SET", "k", VALUE], ["APPEND", "k", VALUE], ["EXEC"]
    _, first, second, result = (client.call(*each) for each in requests)
    assert first == b"QUEUED"
    assert is_error(second, b"OOM")
    assert is_error(result, b"EXECABORT")


def test_a_primary_leaves_room_for_the_copy_that_its_replicas_make():
    shard = Shard(1, appendonly="yes")
    assert is_error(with_room(shard.primary, 7 * MB).call("SET", "k", VALUE), b"OOM")
    assert with_room(shard.primary, 10 * MB).call("SET", "k", VALUE) == b"OK"
