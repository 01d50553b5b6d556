"""Tests that a script is applied whole, whatever the cluster does while it runs."""

import pytest

from tests.cluster.node.replication.shard import Shard

pytestmark = pytest.mark.slow

A, B = "{06S}a", "{06S}b"
WAIT = "local ends = os.clock() + ARGV[1] while os.clock() < ends do redis.call('GET', KEYS[1]) end "
TRANSFER = f"redis.call('DECR', KEYS[1]) {WAIT} return redis.call('INCR', KEYS[2])"


def begin(cluster, *requests):
    cluster.primary.call("MSET", A, "0", B, "0")
    client = cluster.client(cluster.primary.host)
    for request in requests:
        client.send(*request)
    cluster.until(lambda: cluster.primary.node.server.scripting.is_suspended, 1000)
    return client


def balances(host):
    return [int(host.node.server.databases[0].get(key.encode())) for key in (A, B)]


@pytest.mark.parametrize("is_migrating", [False, True])
def test_a_script_outlasts_the_failover_of_another_shard(is_migrating):
    cluster = Shard(cluster_write_acks="1", cluster_node_timeout="1000")
    client = cluster.client(cluster.primary.host)
    client.call("MSET", A, "0", B, "0")
    if is_migrating:
        assert (
            client.call("CLUSTER", "SETSLOT", "0", "MIGRATING", cluster.hosts[2].node.core.me.node_id)
            == b"OK"
        )
    client = begin(cluster, ("EVAL", TRANSFER, "2", A, B, "4"))
    cluster.hosts[1].crash()
    cluster.until(lambda: not cluster.primary.node.core.is_ok, 3000)
    assert client.reply() == 1
    assert balances(cluster.replica) == [-1, 1]


def test_a_transaction_outlasts_the_loss_of_the_last_good_replica():
    cluster = Shard(min_replicas_to_write="1")
    script = f"{WAIT} return redis.call('INCR', KEYS[2])"
    client = begin(cluster, ("MULTI",), ("DECR", A), ("EVAL", script, "2", A, B, "1"), ("EXEC",))
    cluster.replica.crash()
    assert [client.reply() for _ in range(4)][-1] == [-1, 1]
    assert client.call("EVAL", script, "2", A, B, "0").startswith(b"NOREPLICAS")


def test_a_replaced_primary_does_not_acknowledge_its_script():
    cluster = Shard()
    client = begin(cluster, ("EVAL", TRANSFER, "2", A, B, "2"))
    cluster.replica.call("CLUSTER", "FAILOVER", "FORCE")
    assert client.reply().startswith(b"UNCERTAIN This primary was replaced while the script ran")
    cluster.settle()
    assert balances(cluster.primary) == balances(cluster.replica) == [0, 0]


def script_during_a_shutdown(seconds):
    """The script begins while the primary tries to hand over, and outlasts that."""
    cluster = Shard(shutdown_timeout="1")
    cluster.replica.crash()
    node = cluster.primary.node
    node.shutdown(save=True, now=False, force=False, failover=True)
    begin(cluster, ("EVAL", TRANSFER, "2", A, B, seconds))
    cluster.until(lambda: node.is_stopped or node.server.is_paused_for("shutdown"), 10_000)
    return cluster, node


def test_the_final_save_waits_for_a_script():
    cluster, node = script_during_a_shutdown("8")
    cluster.until(lambda: node.is_stopped, 10_000)
    cluster.restart(cluster.primary)
    cluster.until(lambda: not cluster.primary.node.server.loading, 1000)
    assert balances(cluster.primary) == [-1, 1]


def test_nosave_ends_a_shutdown_that_waits_for_a_stuck_script():
    cluster, node = script_during_a_shutdown("1000")
    cluster.send(cluster.primary.host, "SHUTDOWN", "NOSAVE")
    cluster.until(lambda: node.is_stopped, 10_000)


def test_work_that_awaits_a_script_also_awaits_one_that_earlier_work_starts():
    cluster = Shard()
    node, seen = cluster.primary.node, []
    second = cluster.client(cluster.primary.host)
    begin(cluster, ("EVAL", TRANSFER, "2", A, B, "0.3"))
    second.send("EVAL", TRANSFER, "2", A, B, "0.3")
    node.engine.when_idle(node.engine.retry_postponed)  # As at the end of a pause.
    node.engine.when_idle(lambda: seen.append(balances(cluster.primary)))
    assert second.reply() == 2
    assert seen == [[-2, 2]]
