"""Tests the order of Pub/Sub messages and writes in an unsharded cluster, and replicas outside it."""

from __future__ import annotations

import pytest

from starling.tools.sim.nodes.cluster import SimHost
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.replication.pairs import start_replica
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import break_link, config_set

pytestmark = pytest.mark.slow

SCRIPT = "redis.call('publish', 'c', ARGV[1]) redis.call('set', 'v', ARGV[1])"
FORMS = {
    "plain": lambda text: [["SET", "v", text], ["PUBLISH", "c", text]],
    "shard": lambda text: [["SET", "v", text], ["SPUBLISH", "c", text]],
    "multi": lambda text: [["MULTI"], ["PUBLISH", "c", text], ["SET", "v", text], ["EXEC"]],
    "script": lambda text: [["EVAL", SCRIPT, "0", text]],
}


def subscribe(host):
    """Returns a list of the messages that arrive. One that arrives before its write is negated."""
    got, node = [], host.node

    def take(push):
        if push[0].endswith(b"message"):
            number, value = int(push[2]), int(node.server.databases[0].string(b"v") or 0)
            got.append(number if value >= number else -number)

    session = node.engine.open("10.0.0.99:1", "10.0.0.1:6379", take, lambda: None)
    for name in (b"SUBSCRIBE", b"SSUBSCRIBE"):
        node.engine.serve(session, [name, b"c"])
    return got


def announce(cluster, *numbers, form="plain"):
    client = Connection(cluster, cluster.owner())
    for number in numbers:
        client.pipeline(*FORMS[form](str(number)), timeout_ms=5000)
    cluster.run(200)


def outsider(cluster, upstream, address="10.0.0.50"):
    cluster.changed = {"cluster-enabled": "no", "cluster-unsharded": "no", "cluster-write-acks": "0"}
    host = SimHost(cluster, address)
    cluster.changed = {}
    start_replica(cluster, host, upstream)
    return host


@pytest.mark.parametrize("form", FORMS)
def test_each_message_follows_its_write_once_on_every_replica(form):
    cluster = Unsharded()
    outsiders = outsider(cluster, cluster.primary), outsider(cluster, cluster.replica, "10.0.0.51")
    subscribers = [subscribe(host) for host in (*cluster.replicas, *outsiders)]
    announce(cluster, *range(1, 30), form=form)
    cluster.replica.call("PUBLISH", "c", "0")
    cluster.run(200)
    assert subscribers == [[*range(1, 30), 0]] * 4


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize("is_full", [False, True])
def test_messages_wait_for_a_resync(is_full, fails_over):
    cluster = Unsharded(cluster_write_acks="0", repl_backlog_size="16384")
    late, other = cluster.replicas
    subscribers = [subscribe(host) for host in (late, other, outsider(cluster, other))]
    break_link(late)
    cluster.primary.call("SET", "filler", "x" * 20_000 * is_full)
    announce(cluster, 1, 2)
    if fails_over:
        cluster.primary.crash()
        cluster.until(lambda: other.node.core.me.owned, 20_000)
    announce(cluster, 3)
    assert subscribers[0] == []
    late.call("CONFIG", "SET", "masterauth", "")
    cluster.settle()
    assert subscribers == [[1, 2, 3]] * 3


def test_a_message_is_delivered_although_a_failover_has_lost_its_write():
    cluster = Unsharded(cluster_write_acks="0")
    subscribers = [subscribe(host) for host in cluster.replicas]
    for host in cluster.replicas:
        break_link(host)
    announce(cluster, 1)
    cluster.primary.crash()
    config_set(cluster.replicas, "masterauth", "")
    cluster.until(lambda: any(host.node.core.me.owned for host in cluster.replicas), 20_000)
    cluster.settle()
    assert subscribers == [[-1], [-1]]


def test_holding_is_limited_in_memory_and_time():
    cluster = Unsharded(cluster_write_acks="0", replica_full_sync_buffer_limit="1000")
    got = subscribe(cluster.replica)
    break_link(cluster.replica)
    announce(cluster, 1, 2, 3)
    assert got == [-1]
    cluster.replica.call("CONFIG", "SET", "repl-timeout", "1")
    cluster.until(lambda: got == [-1, -2, -3], 1500)


def test_publishing_needs_no_replication_link_and_delays_no_read():
    cluster = Unsharded()
    announce(cluster, 1)
    got = subscribe(cluster.replica)
    for host in cluster.replicas:
        break_link(host)
    assert cluster.primary.call("PUBLISH", "c", "1") == 0
    assert cluster.primary.call("GET", "v") == b"1"
    cluster.until(lambda: got == [1], 100)


def test_a_message_above_the_output_buffer_limit_disconnects_no_replica():
    cluster = Unsharded()
    before = list(cluster.primary.node.server.primary_side.replicas)
    cluster.primary.call("CONFIG", "SET", "client-output-buffer-limit", "replica 1mb 0 0")
    cluster.primary.call("PUBLISH", "c", "x" * (3 << 20))
    cluster.run(200)
    assert cluster.primary.node.server.primary_side.replicas == before
