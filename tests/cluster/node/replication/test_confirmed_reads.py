"""Tests that with cluster-write-acks, no reply reveals an unconfirmed write or a replaced primary's data."""

import shlex

import pytest

from starling.cluster.spec.command import COMMANDS, command
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.standalone.clients import Client, unsharded

pytestmark = pytest.mark.slow

REFUSED = b"NOREPLICAS What this node holds"
TIMED_OUT = b"UNCERTAIN Not enough replicas have"
GET_X = "return redis.call('GET', 'x')"
LIBRARY = f"#!lua name=lib\nredis.register_function('get_x', function() {GET_X} end)"
READS = [
    "GET x",
    f'EVAL "{GET_X}" 1 x',
    f'EVAL "{GET_X}" 1 other',
    f'EVAL "{GET_X}" 0',
    "FCALL get_x 0",
    "EVAL \"return redis.error_reply('ERR ' .. redis.call('GET', 'x'))\" 1 x",
    "EVAL \"return redis.error_reply('MOVED ' .. redis.call('GET', 'x'))\" 1 x",
    "SETNX x 1",
    "SET x 1 NX GET",
    "LPOP gone",
    "DEL gone",
    "INCR x",
    "LLEN x",
    "RENAME gone other",
    "BLPOP gone 0.01",
    "BLPOP x 0",
    "SORT list BY nosort GET *",
    "KEYS *",
    "SCAN 0",
    "DBSIZE",
    "RANDOMKEY",
    "SELECT 1; LLEN x",
    "HELLO 3; SUBSCRIBE news; GET x",
    "MULTI; GET x; PING; EXEC",
]


@pytest.fixture
def cluster():
    cluster = unsharded()
    cluster.until(lambda: len(cluster.primary.node.core.agreed_in_sync) == 2, 10_000)
    assert cluster.primary.call("FUNCTION", "LOAD", LIBRARY) == b"lib"
    assert send(cluster, "SET x old; RPUSH list x; SELECT 1; SET x old").reply() == b"OK"
    return cluster


def send(cluster, requests, client=None):
    """Sends requests to the first primary, and returns the client without waiting for the last reply."""
    client = client or Client(cluster, cluster.primary, PORT)
    *setup, last = map(shlex.split, requests.split(";"))
    for request in setup:
        client.call(*request)
    return client.send(*last)


def answered(cluster, requests):
    clients = {each: send(cluster, each) for each in requests}
    replies = {each: client.reply() for each, client in clients.items()}
    return {each: reply for each, reply in replies.items() if not starts(reply, REFUSED)}


def starts(reply, prefix):
    return isinstance(reply, bytes) and reply.startswith(prefix)


def replication_links(cluster):
    return [host.node.replicas._primary_connection._link for host in cluster.replicas]


def block_replication(cluster):
    for link in replication_links(cluster):
        link.pause_reading()


def resume_replication(cluster):
    for link in replication_links(cluster):
        link.resume_reading()


@pytest.mark.parametrize("wait_ms", [5, 1200], ids=["at-once", "late-replicas"])
def test_no_reply_depends_on_an_unconfirmed_write(cluster, wait_ms):
    cluster.primary.call("RPUSH", "gone", "1")
    watcher = send(cluster, "WATCH x; MULTI")
    assert watcher.reply() == b"OK"
    block_replication(cluster)
    send(cluster, "MULTI; SET x dirty; DEL gone; SELECT 1; SET x dirty; EXEC")
    cluster.run(wait_ms)
    assert answered(cluster, READS) == {}
    assert starts(watcher.call("EXEC"), REFUSED)
    relayed = Client(cluster, cluster.replica)
    assert starts(relayed.call("EVAL", GET_X, 0), REFUSED)
    assert relayed.call("LLEN", "list") == 1
    assert relayed.call("GET", "list").startswith(b"WRONGTYPE")
    assert len(relayed.call("FUNCTION", "LIST")) == 1
    resume_replication(cluster)
    assert relayed.call("EVAL", GET_X, 0) == b"dirty"


def test_a_replaced_primary_sends_no_reply_that_depends_on_its_data():
    cluster = unsharded(cluster_node_timeout="15000", cluster_fast_failover="yes")
    cluster.run(2000)
    cluster.primary.call("SET", "x", "old")
    old, others = [cluster.primary.host], [host.host for host in cluster.replicas]
    cluster.network.reject(old, others)
    cluster.network.reject(others, old)
    for link in replication_links(cluster):
        link.abort()
    cluster.until(lambda: cluster.owner() is not cluster.primary, 5000)
    assert cluster.owner().call("SET", "x", "new") == b"OK"
    assert answered(cluster, [*READS, "FUNCTION LIST", "FUNCTION DUMP"]) == {}


def test_errors_from_before_the_execution_are_not_held(cluster):
    cluster.primary.call("ACL", "SETUSER", "nobody", "on", "nopass")
    blocked = send(cluster, "BLPOP empty 0")
    block_replication(cluster)
    send(cluster, "FLUSHALL")
    assert send(cluster, "GET").reply().startswith(b"ERR wrong number")
    assert send(cluster, "AUTH nobody x; EVAL return 0").reply().startswith(b"NOPERM")
    cluster.isolate(cluster.primary)
    assert blocked.reply().startswith(b"CLUSTERDOWN")
    assert send(cluster, "EVAL return 1 x").reply().startswith(b"CLUSTERDOWN")


def test_a_subscribed_clients_write_waits_for_the_replicas(cluster):
    block_replication(cluster)
    assert starts(send(cluster, "HELLO 3; SUBSCRIBE news; SET x dirty").reply(), TIMED_OUT)


def test_a_write_without_a_reply_is_not_read_early(cluster):
    writer = send(cluster, "CLIENT REPLY OFF").send("SET", "x", "new")
    cluster.run(5)
    reader = send(cluster, "GET x")
    cluster.run(20)
    assert reader.replies == [b"new"], "the replicas are asked for an ack at once"
    block_replication(cluster)
    writer.send("SET", "x", "dirty")
    cluster.run(5)
    assert answered(cluster, ["GET x"]) == {}


def test_the_servers_own_deletion_is_not_read_early(cluster):
    cluster.primary.call("PEXPIRE", "x", "100")
    block_replication(cluster)
    cluster.until(lambda: cluster.primary.node.server.databases[0].stored_count() == 1, 2000)
    assert answered(cluster, ["GET x"]) == {}


def test_a_woken_reader_waits_for_the_write_that_woke_it(cluster):
    reader = send(cluster, "XREAD BLOCK 0 STREAMS stream $")
    block_replication(cluster)
    send(cluster, "PING; XADD stream * field dirty")
    assert starts(reader.reply(), REFUSED)


def test_a_postponed_transaction_is_a_read_whatever_its_last_command(cluster):
    reader = send(cluster, "MULTI; GET x; PING")
    assert reader.reply() == b"QUEUED"
    block_replication(cluster)
    assert send(cluster, "SET x dirty; CLIENT PAUSE 100").reply() == b"OK"
    assert starts(reader.call("EXEC"), REFUSED)


def test_an_unconfirmed_library_is_not_listed(cluster):
    block_replication(cluster)
    assert starts(send(cluster, "FUNCTION DELETE lib").reply(), TIMED_OUT)
    assert answered(cluster, ["FUNCTION LIST", "FUNCTION DUMP", "FUNCTION DELETE lib", "FCALL get_x 0"]) == {}


def test_a_demotion_fails_held_replies_whatever_their_deadline(cluster):
    """The next term's offsets would otherwise acknowledge a write that the demotion has discarded."""
    cluster.primary.call("CONFIG", "SET", "cluster-write-acks-timeout-ms", "60000")
    block_replication(cluster)
    writer = send(cluster, "SET x dirty")
    cluster.run(5)
    cluster.primary.call("CONFIG", "SET", "cluster-write-acks-timeout-ms", "1000")
    cluster.replica.call("CLUSTER", "FAILOVER", "FORCE")
    cluster.until(lambda: cluster.primary.node.core.me.is_replica, 10_000)
    cluster.run(20)
    assert writer.replies and starts(writer.reply(), TIMED_OUT)


def test_a_custom_command_is_a_read_without_declaring_it():
    command("PEEK", group="generic", since="1.0.0")(lambda ctx: ctx.db.string(b"x"))
    try:
        cluster = unsharded()
        assert send(cluster, "SET x old; PEEK").reply() == b"old"
        block_replication(cluster)
        assert answered(cluster, ["SET x dirty; PEEK"]) == {}
    finally:
        del COMMANDS[b"peek"]


def test_a_read_need_not_wait_for_a_periodic_ack_after_write_acks_are_turned_on(cluster):
    primary = cluster.primary
    for value in (b"1", b"2", b"3"):
        assert primary.call("CONFIG", "SET", "cluster-write-acks", "0") == b"OK"
        assert primary.call("SET", "x", value) == b"OK"
        cluster.run(200)
        assert primary.call("CONFIG", "SET", "cluster-write-acks", "1") == b"OK"
        began_ms = primary.world.now_ms()
        assert primary.call("GET", "x") == value
        assert primary.world.now_ms() - began_ms < 250
