"""Tests a standalone node with the default `appendfsync always` while an fsync has not returned."""

import shlex

import pytest

from starling.cluster.durability import aof_queue
from tests.cluster.node.persistence.durable import NOT_STORED, Node
from tests.cluster.node.simulated import config_set, hold_batches, hold_children, is_error

HANGS = ["hanging-fsync", "hanging"]
SETUP_REPLIES = {repr(b"OK"), repr(b"QUEUED")}


def send(node, requests):
    """Returns a new client, which has sent the requests but not waited for them."""
    client = node.connect()
    client.send_all(*map(shlex.split, requests.split(";")))
    node.cluster.run(20)
    return client


def hang(node, fault="hanging-fsync"):
    """Returns a client whose write is with the disk."""
    node.host.disk.fault = fault
    writer = send(node, "RPUSH list b")
    assert node.host.node.persistence.aof.queue.batch
    assert not writer.replies
    return writer


@pytest.mark.parametrize("fault", HANGS)
def test_reads_of_other_keys_are_answered(fault):
    node = Node()
    hang(node, fault)
    send(node, "SET later 1")
    expected = {
        "GET old": b"1",
        "MGET old missing": [b"1", None],
        "SETNX old 2": 0,
        "MULTI; GET old; EXEC": [b"1"],
        "EVAL \"return redis.call('GET', 'old')\" 1 list": b"1",
        "PUBLISH news x": 0,
        "PING": b"PONG",
    }
    assert {each: send(node, each).replies[-1] for each in expected} == expected


@pytest.mark.parametrize("fault", HANGS)
def test_no_reply_shows_a_write_before_it_is_stored(fault):
    node = Node()
    clients = {each: send(node, each) for each in ("BLPOP queue 0", "XREAD BLOCK 0 STREAMS stream $")}
    writer = hang(node, fault)
    send(node, "SET later 1; RPUSH queue x; XADD stream 1-1 f v")
    expected = {
        "LLEN list": 2,
        "GET later": b"1",
        "MGET old later": [b"1", b"1"],
        "SETNX later 2": 0,
        "MULTI; GET old; LLEN list; EXEC": [b"1", 2],
        "EVAL \"return redis.call('LLEN', 'list')\" 1 old": 2,
        "SCAN 0 MATCH later": [b"0", [b"later"]],
        "DBSIZE": 4,
    }
    clients |= {each: send(node, each) for each in expected}
    node.cluster.run(3000)
    assert [each for each, client in clients.items() if {*map(repr, client.replies)} - SETUP_REPLIES] == []
    node.repair()
    assert writer.reply() == 2
    node.cluster.run(20)
    assert {each: clients[each].replies[-1] for each in expected} == expected
    assert clients["BLPOP queue 0"].replies == [[b"queue", b"x"]]


@pytest.mark.parametrize(
    "write", ["SET k v", "MULTI; SET k v; EXEC", "EVAL \"redis.call('SET', 'k', 'v')\" 0"]
)
def test_a_keyspace_notification_waits_for_its_write(write):
    node = Node(notify_keyspace_events="KA")
    subscriber = send(node, "SUBSCRIBE __keyspace@0__:k")
    subscriber.replies.clear()
    hang(node)
    send(node, write)
    node.cluster.run(1000)
    assert not subscriber.replies
    node.repair()
    assert subscriber.reply() == [b"message", b"__keyspace@0__:k", b"set"]


def test_an_aborted_transaction_waits_for_the_write_of_its_watched_key():
    node = Node()
    watcher = send(node, "WATCH list; MULTI")
    hang(node)
    watcher.send("EXEC")
    node.cluster.run(100)
    assert watcher.replies == [b"OK", b"OK"]
    node.repair()
    node.cluster.run(50)
    assert watcher.replies == [b"OK", b"OK", None]


def test_a_write_needs_an_fsync_that_began_after_it():
    node = Node()
    first = hang(node, "slow")
    second = send(node, "RPUSH list c")
    assert first.reply() == 2
    node.cluster.run(400)
    assert not second.replies
    assert second.reply() == 3
    assert node.list_after_power_cut() == [b"a", b"b", b"c"]


def test_client_reply_on_is_answered_once_the_silent_writes_are_stored():
    node = Node()
    node.host.disk.fault = "hanging-fsync"
    loader = send(node, "CLIENT REPLY OFF; RPUSH list b; CLIENT REPLY ON")
    assert not loader.replies
    node.repair()
    assert loader.reply() == b"OK"
    assert node.list_after_power_cut() == [b"a", b"b"]


def test_ping_waits_only_once_the_node_is_sick():
    node = Node(cluster_node_timeout="2000")
    writer = hang(node)
    node.cluster.run(1500)
    assert node.client.call("PING") == b"PONG"
    node.cluster.run(1000)
    probe = send(node, "PING")
    assert not probe.replies
    assert node.client.call("GET", "old") == b"1"
    node.repair()
    assert (writer.reply(), probe.reply()) == (2, b"PONG")


def flood(node):
    """Returns clients that have sent 200 kB of writes."""
    return [send(node, ";".join([f"APPEND big {'v' * 2000}"] * 10)) for _ in range(10)]


def test_writes_are_postponed_while_too_many_wait(monkeypatch):
    monkeypatch.setattr(aof_queue, "WAITING_BYTES_MAX", 20_000)
    node = Node()
    hang(node)
    writers = flood(node)
    others = [
        send(node, each) for each in ("EVAL \"return redis.call('INCR', 'n')\" 0", "MULTI; INCR n; EXEC")
    ]
    assert int(node.field("aof_buffer_length")) < 45_000
    assert node.client.pipeline(["GET", "old"], ["GET", "n"]) == [b"1", None]
    node.repair()
    node.cluster.until(lambda: all(len(each.replies) == 10 for each in writers), 1000)
    node.cluster.run(20)
    assert [len(each.replies) for each in others] == [1, 3]
    assert node.host.call("STRLEN", "big") == 200_000


@pytest.mark.parametrize("event", ["PING", "CLIENT KILL TYPE master", "CLIENT PAUSE 300"])
def test_a_replica_stops_reading_while_too_many_writes_wait(event, monkeypatch):
    monkeypatch.setattr(aof_queue, "WAITING_BYTES_MAX", 20_000)
    node = Node(2, repl_diskless_sync_delay="0")
    replica = node.add_replica()
    replica.disk.fault = "hanging"
    assert all(len(each.replies) == 10 for each in flood(node))
    size_bytes = len(replica.node.server.aof_buffer.pending)
    assert size_bytes < 45_000
    replica.call(*event.split())
    node.cluster.run(2000)
    flood(node)
    assert len(replica.node.server.aof_buffer.pending) == size_bytes
    assert 0 < replica.call("STRLEN", "big") < 200_000
    replica.disk.fault = None
    assert node.client.pipeline(["SET", "k", "v"], ["WAIT", "1", "1500"]) == [b"OK", 1]
    assert replica.call("STRLEN", "big") == 400_000
    assert node.host.node.server.primary_side.full_syncs == 1


def test_a_replica_gets_a_write_only_after_the_fsync():
    node = Node(2, repl_diskless_sync_delay="0")
    replica = node.add_replica()
    writer = hang(node)
    node.cluster.run(2000)
    assert replica.call("LLEN", "list") == 1
    node.repair()
    assert writer.reply() == 2
    assert writer.call("WAIT", "1", "100") == 1
    assert replica.call("LLEN", "list") == 2


@pytest.mark.parametrize(("wait", "early", "late"), [("WAIT 1", 0, 1), ("WAITAOF 1 1", [1, 0], [1, 1])])
def test_wait_counts_a_replica_only_after_its_fsync(wait, early, late):
    node = Node(2, repl_diskless_sync_delay="0")
    replica = node.add_replica()
    replica.disk.fault = "hanging-fsync"
    assert node.client.pipeline(["RPUSH", "list", "b"], [*wait.split(), "1500"]) == [2, early]
    assert replica.call("LLEN", "list") == 2
    waiter = send(node, f"RPUSH list c; {wait} 0")
    replica.disk.fault = None
    node.cluster.run(100)
    assert waiter.replies == [3, late]


def test_waitaof_counts_this_node_only_after_its_fsync():
    node = Node()
    node.host.disk.fault = "hanging-fsync"
    waiter = send(node, "CLIENT REPLY SKIP; RPUSH list b; WAITAOF 1 0 500; WAITAOF 1 0 0")
    node.cluster.run(1500)
    assert waiter.replies == [[0, 0]]
    node.repair()
    node.cluster.run(50)
    assert waiter.replies == [[0, 0], [1, 0]]


@pytest.mark.parametrize("fault", HANGS)
@pytest.mark.parametrize(
    ("name", "aid", "before"),
    [("appendfsync", "everysec", "always"), ("appendfsync", "no", "always"), ("appendonly", "no", "yes")],
)
def test_config_set_ends_the_wait(fault, name, aid, before):
    node = Node()
    writer = hang(node, fault)
    later = send(node, "RPUSH list c")
    admin = send(node, f"CONFIG SET {name} {aid}")
    node.cluster.run(1100)
    assert (admin.replies, writer.replies, later.replies) == ([b"OK"], [2], [3])
    assert send(node, "RPUSH list d; LLEN list").replies == [4, 4]
    node.repair()
    config_set([node.host], name, before)
    await_rewrite(node)
    assert node.client.call("RPUSH", "list", "e") == 5
    assert node.list_after_power_cut() == [b"a", b"b", b"c", b"d", b"e"]


@pytest.mark.parametrize("change", ["appendfsync no", "appendonly no"])
def test_a_config_set_that_fails_ends_no_wait(change):
    node = Node(enable_protected_configs="yes")
    writer = hang(node)
    admin = send(node, f"CONFIG SET {change} bind 9.9.9.9")
    node.cluster.run(2000)
    assert is_error(admin.reply(), b"ERR CONFIG SET failed")
    assert not writer.replies


@pytest.mark.parametrize("change", ["appendfsync everysec", "appendonly no"])
def test_config_set_on_a_slow_disk_first_writes_what_it_then_acknowledges(change):
    node = Node()
    node.host.disk.fault, node.host.disk.slow_ms = "slow", 900
    send(node, "RPUSH list b")
    later = send(node, "RPUSH list c")
    node.cluster.run(600)
    send(node, f"CONFIG SET {change}")
    assert later.reply() == 3
    node.host.crash()
    node.host.disk.fault = None
    node.host.start()
    assert node.connect().call("LLEN", "list") == 3


def test_config_set_to_always_ends_no_wait():
    node = Node()
    writer = hang(node)
    send(node, "CONFIG SET appendfsync ALWAYS appendonly yes")
    node.cluster.run(2000)
    assert not writer.replies


@pytest.mark.parametrize("command", ["SHUTDOWN", "SHUTDOWN NOSAVE", "SHUTDOWN NOSAVE NOW"])
def test_shutdown_stores_and_answers_the_waiting_writes(command):
    node = Node()
    writers = hang(node, "slow"), send(node, "RPUSH list c")
    send(node, command)
    assert [each.reply() for each in writers] == [2, 3]
    node.cluster.until(lambda: not node.host.world.alive, 5000)
    assert node.host.world.exit_code == 0
    assert node.list_after_power_cut() == [b"a", b"b", b"c"]


def test_shutdown_reports_the_failure_of_the_waiting_writes():
    node = Node()
    writer = hang(node)
    send(node, "SHUTDOWN NOSAVE NOW")
    node.host.disk.fault = "fsync-errors"
    assert is_error(writer.reply(), NOT_STORED)
    node.cluster.until(lambda: not node.host.world.alive, 5000)
    assert node.list_after_power_cut() in ([b"a"], [b"a", b"b"])


def await_rewrite(node):
    rewriter = node.host.node.persistence.aof_rewriter
    node.cluster.until(lambda: not (rewriter.is_running or rewriter.is_scheduled), 10_000)


@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("ends_in_flight", [False, True])
@pytest.mark.parametrize("begins_in_flight", [False, True])
def test_a_rewrite_around_a_batch_loses_and_repeats_nothing(begins_in_flight, ends_in_flight, fails):
    node = Node()
    end_child, end_batch = hold_children(node.host), hold_batches(node.host)
    requests = ["RPUSH list b", "BGREWRITEAOF"] if begins_in_flight else ["BGREWRITEAOF", "RPUSH list b"]
    clients = {each: send(node, each) for each in (*requests, "RPUSH list c")}
    assert not clients["RPUSH list b"].replies
    if ends_in_flight:
        end_child()
        node.cluster.run(100)
        assert node.field("aof_rewrite_in_progress") == "1"  # Its cut waits behind the batch.
    node.host.disk.fault = "fsync-errors" if fails else None
    end_batch()
    for request, length in (("RPUSH list b", 2), ("RPUSH list c", 3)):
        reply = clients[request].reply()
        assert is_error(reply, NOT_STORED) if fails else reply == length
    node.repair(7000)
    if not ends_in_flight:
        end_child()
    await_rewrite(node)
    assert node.field("aof_last_bgrewrite_status") == ("err" if fails and ends_in_flight else "ok")
    assert node.client.call("RPUSH", "list", "d") == 4
    assert node.list_after_power_cut() == [b"a", b"b", b"c", b"d"]
