"""Tests a replica under CLIENT PAUSE."""

import pytest

from tests.cluster.node.replication.pairs import caught_up, keys, pair
from tests.cluster.node.simulated import formed_cluster, restart, synced_pair


def hold_a_write(cluster, primary, replica, pause_ms=600_000):
    assert replica.call("CLIENT", "PAUSE", str(pause_ms), "WRITE") == b"OK"
    assert primary.call("INCR", "b") == 1
    cluster.run(300)
    assert b"b" not in keys(replica.node)


@pytest.mark.parametrize("unpauses", [False, True])
def test_writes_are_neither_applied_nor_acknowledged_until_the_pause_ends(unpauses):
    cluster, one, two = pair(repl_timeout="2", repl_ping_replica_period="1")
    hold_a_write(cluster, one, two, 600_000 if unpauses else 6000)
    cluster.run(5000)
    writer = cluster.client(one.host)
    assert (writer.call("INCR", "b"), writer.call("WAIT", "1", "100")) == (2, 0)
    assert two.call("GET", "b") is None
    if unpauses:
        two.call("CLIENT", "UNPAUSE")
    assert writer.call("WAIT", "1", "900") == 1
    assert two.call("GET", "b") == b"2"


@pytest.mark.parametrize("fault", ["crash", "partition", "shutdown"])
def test_held_writes_survive_the_loss_of_the_primary(fault):
    cluster, one, two = pair(repl_timeout="2", repl_ping_replica_period="1", shutdown_timeout="1")
    hold_a_write(cluster, one, two)
    {
        "crash": one.crash,
        "partition": lambda: cluster.isolate(one),
        "shutdown": lambda: one.node.shutdown(save=False, now=False, force=False),
    }[fault]()
    cluster.until(lambda: not two.node.server.replica_side.link_up, 3000)
    assert two.call("GET", "b") == b"1"


def test_a_replica_that_saves_and_restarts_during_a_pause_gets_the_held_writes_again():
    cluster, one, two = pair()
    hold_a_write(cluster, one, two)
    assert two.call("SAVE") == b"OK"
    restart(two)
    two.call("REPLICAOF", one.host, "7000")
    cluster.until(lambda: caught_up(one, two), 5000)
    assert two.call("GET", "b") == b"1"


def test_the_held_stream_is_bounded():
    cluster, one, two = pair(replica_full_sync_buffer_limit="100000")
    hold_a_write(cluster, one, two)
    for _ in range(30):
        one.call("APPEND", "long", "x" * 20_000)
        cluster.run(20)
    assert two.node.server.replica_side.sync_buffer_peak_bytes < 150_000
    one.crash()
    cluster.until(lambda: two.call("STRLEN", "long") == 600_000, 1000)


@pytest.mark.parametrize("mode", ["", "FORCE", "TAKEOVER", "partition"])
def test_a_paused_replica_is_promoted_with_the_held_writes(mode):
    cluster = formed_cluster(4, primaries=3)
    primary, replica = cluster.hosts[0], cluster.hosts[3]
    cluster.until(lambda: replica.node.server.replica_side.link_up, 10_000)
    hold_a_write(cluster, primary, replica)
    if mode == "partition":
        cluster.isolate(primary)
    else:
        assert replica.call("CLUSTER", "FAILOVER", *mode.split()) == b"OK"
    cluster.until(lambda: replica.node.replication.primary is None, 30_000)
    assert replica.call("GET", "b") == b"1"


def test_a_paused_replica_does_not_delay_write_acks():
    cluster, primary, replica = synced_pair(cluster_write_acks="1")
    cluster.until(lambda: primary.call("SET", "a", "1") == b"OK", 10_000)
    replica.call("CLIENT", "PAUSE", "600000", "WRITE")
    assert primary.call("INCR", "b") == 1
    assert b"b" in keys(replica.node)
