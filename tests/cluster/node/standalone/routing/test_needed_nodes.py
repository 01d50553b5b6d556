"""Tests that a routed request waits only for the nodes that it needs."""

import pytest

from tests.cluster.node.standalone.routing.cluster import Routed, ask, replica_of

pytestmark = pytest.mark.slow

SHA = b"63143b6f8007b98c53ca2149822777b3566f9241"
FAULTS = {
    "stop": lambda _cluster, host: host.crash(),
    "freeze": lambda _cluster, host: host.world.pause(),
    "partition": lambda cluster, host: cluster.isolate(host),
}


@pytest.fixture
def cluster():
    return Routed(6, replicas=1, cluster_write_acks="0", cluster_node_timeout="15000")


def promptly(client, *lines, limit_ms=1000):
    """Runs commands within a limit of simulated time."""
    replies = client.pipeline(*(line.split() for line in lines), timeout_ms=limit_ms)
    client.replies.clear()
    return replies


@pytest.mark.parametrize("has_streams", [False, True])
@pytest.mark.parametrize("fault", FAULTS)
def test_commands_for_all_nodes_do_without_one(cluster, fault, has_streams):
    client = cluster.plain()
    cluster.plain(cluster.shards[2]).call("SUBSCRIBE", "c")
    if has_streams:
        client.call("SLOWLOG", "LEN")
    FAULTS[fault](cluster, replica_of(cluster, cluster.shards[1]))
    lines = "PUBSUB NUMSUB c", "SCRIPT LOAD return", "SLOWLOG LEN", "PUBSUB CHANNELS", "DBSIZE"
    assert promptly(client, *lines) == [[b"c", 1], SHA, 0, [b"c"], 0]
    assert promptly(client, "SCRIPT FLUSH", "SLOWLOG RESET", "CONFIG RESETSTAT") == [b"OK"] * 3
    assert promptly(client, "SCRIPT KILL")[0].startswith(b"NOTBUSY")


def test_a_late_reply_is_discarded_and_its_node_is_asked_again(cluster):
    frozen, key, client = cluster.shards[1], cluster.shard_keys()[1], cluster.plain()
    channel = b"c" * 600_000
    cluster.plain(frozen).call("SUBSCRIBE", channel)
    client.call("WATCH", key)
    frozen.world.pause()
    assert promptly(client, "PUBSUB CHANNELS") == [[]]
    frozen.world.resume()
    assert ask(client, "MULTI", f"INCR {key}", "EXEC", "PUBSUB CHANNELS")[2:] == [[1], [channel]]


@pytest.mark.parametrize("fault", ["stop", "freeze"])
def test_any_primary_can_answer_info(cluster, fault):
    client = cluster.plain(replica_of(cluster, cluster.shards[0]))
    client.call("ROLE")
    FAULTS[fault](cluster, cluster.shards[0])
    info, functions = promptly(client, "INFO replication", "FUNCTION LIST")
    assert (b"role:master" in info, functions) == (True, [])


@pytest.mark.parametrize("line", ["DBSIZE", "LASTSAVE"])
def test_a_command_for_all_shards_turns_to_a_successor(cluster, line):
    old, client = cluster.shards[1], cluster.plain()
    successor = replica_of(cluster, old)
    old.crash()
    client.send(line)
    cluster.run(50)
    assert successor.call("CLUSTER", "FAILOVER", "FORCE") == b"OK"
    cluster.until(lambda: client.replies, 2000)
    assert isinstance(client.reply(), int)


def test_wait_does_not_ask_again_for_what_is_confirmed(cluster):
    (_, one, other), client = cluster.shard_keys(), cluster.plain()
    assert ask(client, f"INCR {one}", "WAIT 1 0") == [1, 1]
    replica_of(cluster, cluster.shards[1]).crash()
    cluster.run(50)
    assert promptly(client, "WAIT 1 10", *[f"INCR {other}", "WAIT 1 500"] * 2) == [0, 1, 1, 2, 1]
    assert ask(client, "WAIT 1 500", "WAIT 2 10", "WAITAOF 1 1 3000") == [1, 0, [1, 0]]
    cluster.shards[1].world.pause()
    assert promptly(client, f"INCR {other}", "WAIT 1 0", "WAITAOF 1 0 0", limit_ms=2000) == [3, 1, [1, 0]]
    cluster.shards[1].world.resume()
    assert ask(client, f"INCR {one}", "WAIT 1 10", f"INCR {other}", "WAIT 1 10") == [2, 0, 4, 0]
    assert ask(client, "WAIT x 0")[0].startswith(b"ERR value is not an integer")


def test_a_lost_primary_counts_only_with_what_it_had_confirmed(cluster):
    (_, one, other), client = cluster.shard_keys(), cluster.plain()
    assert ask(client, f"INCR {one}", "WAIT 1 0", f"INCR {other}") == [1, 1, 1]
    cluster.shards[1].crash()
    cluster.run(50)
    assert ask(client, "WAIT 1 0", "WAITAOF 1 1 0", "WAITAOF 1 1 0") == [1, [0, 0], [1, 1]]


def test_info_counts_the_keys_of_all_shards_that_answer():
    cluster = Routed()
    client, keys = cluster.plain(), cluster.shard_keys()
    ask(client, *(f"SET {key} 1" for key in keys), "SELECT 2", f"SET {keys[2]} 1 EX 100", "SELECT 0")
    cluster.run(1000)
    fields = client.info()
    assert fields["db0"] == "keys=3,expires=0,avg_ttl=0,subexpiry=0"
    assert fields["db2"].startswith("keys=1,expires=1,avg_ttl=9")
    assert "keyspace_missing_shards" not in fields
    cluster.shards[2].world.pause()
    assert client.call("INFO", "keyspace") == (
        b"# Keyspace\r\ndb0:keys=2,expires=0,avg_ttl=0,subexpiry=0\r\nkeyspace_missing_shards:1\r\n"
    )
