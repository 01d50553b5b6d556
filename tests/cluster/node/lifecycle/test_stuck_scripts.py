"""Tests that the failover of a stuck script loses no copy of the data, on simulated nodes."""

import pytest

from tests.cluster.node.lifecycle.sickness import COUNTER, ENDLESS, SETTINGS, await_replacement
from tests.cluster.node.replication.shard import AOF, KEY, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import config_set

pytestmark = pytest.mark.slow


def is_running(host):
    return host.node.server.scripting.is_suspended


def assert_no_trace(cluster):
    cluster.assert_nothing_lost()
    assert cluster.owner().call("GET", COUNTER) is None


@pytest.mark.parametrize("kind", [Unsharded, Shard])
@pytest.mark.parametrize("acks", ["0", "1"])
def test_a_script_that_is_retried_on_each_new_primary_loses_nothing(kind, acks):
    cluster = kind(cluster_write_acks=acks, **SETTINGS)
    cluster.write()
    config_set(cluster.hosts, "repl-diskless-sync-delay", "5")
    for _ in range(7):
        owner = cluster.owner()
        cluster.send(owner.host, *ENDLESS)
        cluster.until(lambda owner=owner: cluster.owner() is not owner, 3000)
    cluster.run(500)
    assert_no_trace(cluster)


@pytest.mark.parametrize("acks", ["0", "1"])
def test_a_replaced_node_keeps_its_data_but_does_not_serve_it(acks):
    cluster = Shard(cluster_write_acks=acks, **SETTINGS)
    old, new = cluster.primary, cluster.replica
    cluster.write()
    old.call("CONFIG", "SET", "masterauth", "wrong")  # It cannot sync.
    cluster.send(old.host, *ENDLESS)
    await_replacement(cluster, old)
    assert cluster.held_by(old).startswith(b"MASTERDOWN")
    assert old.call("KEYS", "*").startswith(b"MASTERDOWN")

    cluster.restart(new)
    old.call("CONFIG", "SET", "masterauth", "")
    cluster.run(15_000)
    assert new.call("LLEN", KEY).startswith(b"CLUSTERDOWN")
    assert old.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    cluster.run(1000)
    cluster.assert_nothing_lost()


@pytest.mark.parametrize("acks", ["0", "1"])
@pytest.mark.parametrize("threshold", ["100", "0"])
def test_a_primary_hands_over_to_a_replica_that_reconnects_during_the_script(acks, threshold):
    cluster = Unsharded(cluster_write_acks=acks, busy_reply_threshold=threshold, **SETTINGS)
    cluster.write()
    client = cluster.client(cluster.primary.host)
    for request in (("MULTI",), ("CLIENT", "KILL", "TYPE", "replica"), ENDLESS, ("EXEC",)):
        client.send(*request)
    await_replacement(cluster, cluster.primary)
    assert_no_trace(cluster)


@pytest.mark.parametrize(("acks", "policy"), [("0", "everysec"), ("1", "always")])
def test_a_primary_hands_over_to_a_replica_that_restarts_with_every_write(acks, policy):
    cluster = Shard(cluster_write_acks=acks, **AOF | SETTINGS | {"appendfsync": policy})
    cluster.write()
    cluster.run(11_000)  # The stream ends with a PING.
    cluster.send(cluster.primary.host, *ENDLESS)
    cluster.until(lambda: is_running(cluster.primary), 100)
    cluster.restart(cluster.replica)
    await_replacement(cluster, cluster.primary, 8000)
    assert_no_trace(cluster)


def test_a_primary_does_not_hand_over_to_a_replica_that_restarts_empty():
    cluster = Shard(**SETTINGS)
    cluster.write()
    cluster.send(cluster.primary.host, *ENDLESS)
    cluster.restart(cluster.replica, files={})
    cluster.run(8000)
    assert cluster.owner() is cluster.primary
    assert cluster.primary.call("LLEN", KEY).startswith(b"BUSY")
    assert cluster.held_by(cluster.replica).startswith(b"MASTERDOWN")
    cluster.send(cluster.primary.host, "SHUTDOWN", "NOSAVE")
    cluster.until(lambda: not cluster.primary.world.alive, 1000)


def test_a_transaction_is_not_applied_without_its_stuck_script():
    cluster = Unsharded(**SETTINGS)
    cluster.write()
    client = cluster.client(cluster.primary.host)
    for request in (("MULTI",), ("INCR", COUNTER), ("EVAL", "while true do end", "0"), ("EXEC",)):
        client.send(*request)
    cluster.run(2000)
    assert_no_trace(cluster)


def test_with_write_acks_no_script_writes_to_the_only_copy():
    cluster = Shard(cluster_write_acks="1", **SETTINGS)
    cluster.primary.crash()
    cluster.until(lambda: cluster.replica.node.core.serving[0], 10_000)
    assert cluster.replica.call(*ENDLESS).startswith(b"NOREPLICAS")
    assert not is_running(cluster.replica)
