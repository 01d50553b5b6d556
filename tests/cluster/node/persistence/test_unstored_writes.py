"""Tests a standalone node with the default `appendfsync always` whose disk is full or fails."""

import errno

import pytest

from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.world import SimAppendFile
from tests.cluster.node.persistence.durable import NOT_STORED, Node
from tests.cluster.node.simulated import config_set, hold_children, is_error

FAULTS = ["full", "read-only", "fsync-errors"]
UNSAFE = b"MISCONF The reply could show a write that is not stored"
REFUSED = b"MISCONF Errors writing to the AOF file"


@pytest.mark.parametrize("fault", FAULTS)
def test_a_node_refuses_writes_and_recovers_by_itself(fault):
    node = Node()
    node.fail(fault)
    node.cluster.run(3000)
    assert is_error(node.client.call("SET", "old", "2"), REFUSED)
    assert node.client.call("GET", "old") == b"1"
    assert is_error(node.client.call("LLEN", "list"), UNSAFE)
    assert node.field("aof_last_write_status") == "err"
    node.repair()
    assert node.client.call("LLEN", "list") == 2
    assert node.client.call("RPUSH", "list", "c") == 3
    assert node.field("aof_rewrites") == "0"
    assert node.list_after_power_cut() == [b"a", b"b", b"c"]


@pytest.mark.parametrize("fault", FAULTS)
def test_the_files_stay_valid_while_the_disk_fails(fault):
    node = Node()
    node.fail(fault)
    node.cluster.run(3000)
    assert node.list_after_power_cut() in ([b"a"], [b"a", b"b"])


def test_each_request_of_the_failing_batch_gets_its_own_reply():
    node = Node()
    node.host.disk.fault = "full"
    requests = "GET old|SET a 1|SET b 1|ECHO x|GET a|SETNX a 2|NOSUCH|ECHO y"
    expected = [
        b"1",
        NOT_STORED,
        NOT_STORED,
        b"x",
        UNSAFE,
        UNSAFE,
        b"ERR",
        b"y",
    ]
    replies = node.client.pipeline(*(each.split() for each in requests.split("|")))
    assert [reply[: len(start)] for reply, start in zip(replies, expected, strict=True)] == expected


def test_an_unstored_transaction_closes_its_connection():
    node = Node()
    node.host.disk.fault = "full"
    node.client.send_all(["GET", "old"], ["MULTI"], ["INCR", "n"], ["EXEC"], ["ECHO", "y"])
    node.cluster.until(lambda: node.client.is_closed, 1000)
    assert node.client.replies == [b"1", b"OK", b"QUEUED"]


def test_large_replies_become_errors_too():
    node = Node()
    node.host.disk.fault = "full"
    value = "v" * 300_000
    replies = node.client.pipeline(["SET", "k", value], ["GET", "k"], ["ECHO", value])
    assert is_error(replies[0], NOT_STORED)
    assert is_error(replies[1], UNSAFE)
    assert replies[2] == value.encode()


@pytest.mark.parametrize(
    ("write", "blocked", "error"),
    [("RPUSH q x", "BLPOP q 0", None), ("XADD q * f v", "XREAD BLOCK 0 STREAMS q $", b"MISCONF")],
)
def test_a_blocked_client_is_not_shown_the_write(write, blocked, error):
    node = Node()
    waiter = node.connect().send(*blocked.split())
    node.cluster.run(50)
    node.host.disk.fault = "full"
    assert is_error(node.client.call(*write.split()), NOT_STORED)
    reply = waiter.reply()
    assert is_error(reply, error) if error else (reply, waiter.is_closed) == (None, True)


@pytest.mark.parametrize(("key", "is_safe"), [("old", True), ("list", False)])
def test_transactions_and_scripts_read_only_stored_keys(key, is_safe):
    node = Node()
    node.fail()
    replies = [
        node.client.pipeline(["MULTI"], ["INFO", "server"], ["EXISTS", key], ["EXEC"])[-1],
        node.host.call("EVAL", f"return redis.pcall('EXISTS', '{key}')", "0"),
        node.host.call("EXISTS", "other", key),
    ]
    assert [is_error(each, UNSAFE) for each in replies] == [not is_safe] * 3
    assert is_safe != any(isinstance(each, ErrorReply) for each in replies)


def test_reads_without_keys_are_refused():
    node = Node()
    node.fail()
    assert is_error(node.client.call("KEYS", "*"), UNSAFE)


def test_an_unstored_flushall_is_not_shown():
    node = Node()
    node.host.disk.fault = "full"
    assert is_error(node.client.call("FLUSHALL"), NOT_STORED)
    assert is_error(node.client.call("GET", "old"), UNSAFE)


def test_expiry_and_eviction_add_nothing_to_the_buffer():
    node = Node(maxmemory_policy="allkeys-lru")
    assert node.client.call("SET", "brief", "v", "PX", "500") == b"OK"
    node.fail()
    size = node.field("aof_buffer_length")
    config_set([node.host], "maxmemory", "1")
    node.cluster.run(2000)
    assert node.client.pipeline(["GET", "brief"], ["GET", "old"]) == [None, b"1"]
    assert node.field("aof_buffer_length") == size
    config_set([node.host], "maxmemory", "0")
    node.repair()
    node.cluster.until(lambda: node.host.node.server.stored_count() == 2, 1000)


def drop_pages_at_next_fsync(node, monkeypatch):
    """Like Linux, reports one failure, after which the unwritten pages count as clean."""
    disk, sync = node.host.disk, SimAppendFile.sync

    def fail(_file):
        monkeypatch.setattr(SimAppendFile, "sync", sync)
        for name, durable in disk.unsynced.items():
            if name.endswith(".incr.aof"):
                disk.contents[name] = durable.ljust(len(disk.contents[name]), b"\0")
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(SimAppendFile, "sync", fail)


def test_a_failed_fsync_is_not_just_repeated(monkeypatch):
    node = Node()
    drop_pages_at_next_fsync(node, monkeypatch)
    node.fail(None)
    node.repair()
    assert node.client.call("RPUSH", "list", "c") == 3
    assert node.list_after_power_cut() == [b"a", b"b", b"c"]


def test_a_failed_fsync_of_earlier_writes_needs_a_rewrite(monkeypatch):
    node = Node(appendfsync="no")
    release = hold_children(node.host)
    drop_pages_at_next_fsync(node, monkeypatch)
    config_set([node.host], "appendfsync", "always")
    node.cluster.run(3000)
    assert is_error(node.client.call("RPUSH", "list", "b"), REFUSED)
    assert node.client.call("GET", "old") == b"1"  # Its write was answered under the other policy.
    release()
    node.repair()
    assert node.client.call("RPUSH", "list", "b") == 2
    assert node.list_after_power_cut() == [b"a", b"b"]


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("is_brief", [False, True])
def test_a_fault_at_any_moment_of_a_rewrite_loses_nothing(fault, is_brief):
    for writes_before in range(0, 40, 2):
        node = Node()
        node.host.disk.slow_ms, node.host.disk.rewrite_ms = 0, 10
        assert node.host.call("BGREWRITEAOF").startswith(b"Background")
        for _ in range(writes_before):
            assert node.client.call("RPUSH", "list", "a") > 1
        node.fail(fault)
        node.cluster.run(0 if is_brief else 2000)
        node.repair(7000)
        assert node.client.call("RPUSH", "list", "c") == writes_before + 3
        assert node.list_after_power_cut() == [b"a"] * (writes_before + 1) + [b"b", b"c"]


def test_writes_are_refused_while_the_first_rewrite_fails():
    node = Node(appendonly="no")
    node.host.disk.errors.fail("ENOSPC", ["child"])
    config_set([node.host], "appendonly", "yes")
    node.cluster.run(2000)
    assert is_error(node.client.call("RPUSH", "list", "b"), REFUSED)
    assert node.client.call("LLEN", "list") == 1
    node.host.disk.errors.clear()
    node.repair(6000)
    assert node.client.call("RPUSH", "list", "b") == 2
    assert node.list_after_power_cut() == [b"a", b"b"]


def test_a_failed_snapshot_is_retried_without_a_save_point():
    node = Node()
    node.host.disk.fault = "full"
    node.host.call("BGSAVE")
    node.cluster.until(lambda: node.host.node.server.save_failed, 2000)
    node.host.disk.fault = None
    node.cluster.until(lambda: not node.host.node.server.save_failed, 6000)


@pytest.mark.parametrize("fault", FAULTS)
def test_the_aof_can_be_turned_off(fault):
    node = Node()
    node.fail(fault)
    assert node.client.pipeline(["CONFIG", "SET", "appendonly", "no"], ["RPUSH", "list", "c"]) == [b"OK", 3]


def test_another_policy_serves_all_reads():
    node = Node()
    node.fail()
    assert node.client.pipeline(["CONFIG", "SET", "appendfsync", "everysec"], ["LLEN", "list"]) == [b"OK", 2]


@pytest.mark.parametrize("fault", FAULTS)
def test_shutdown_needs_no_snapshot(fault):
    node = Node()
    node.host.disk.fault = fault
    assert is_error(node.client.call("SHUTDOWN", "SAVE"), b"ERR")
    node.client.send_all(["RPUSH", "list", "b"], ["SHUTDOWN"])
    assert is_error(node.client.reply(), NOT_STORED)
    node.cluster.until(lambda: not node.host.world.alive, 2000)
    assert node.host.world.exit_code == 0


def test_shutdown_keeps_writes_that_were_acknowledged_under_another_policy():
    node = Node(appendfsync="everysec")
    node.host.disk.fault = "full"
    assert node.client.call("RPUSH", "list", "b") == 2
    config_set([node.host], "appendfsync", "always")
    assert is_error(node.client.call("SHUTDOWN"), b"ERR")


@pytest.mark.parametrize("fault", FAULTS)
def test_a_replica_acknowledges_only_what_it_has_stored(fault):
    node = Node(2)
    replica = node.add_replica()
    replica.disk.fault = fault
    assert node.client.pipeline(["RPUSH", "list", "b"], ["WAIT", "1", "2500"]) == [2, 0]
    assert replica.call("LLEN", "list") == 2
    assert replica.call("GET", "old") == b"1"
    replica.disk.fault = None
    assert node.connect().pipeline(["RPUSH", "list", "c"], ["WAIT", "1", "2500"]) == [3, 1]
    assert replica.call("LLEN", "list") == 3


def test_a_snapshot_that_lacks_descriptors_to_describe_the_aof_fails(monkeypatch):
    """After a crash, the node would take it for an operator's file, and ask which one to load."""
    node = Node()
    files = node.host.node.world.files
    read_range = files.read_range

    def without_descriptors(*_):
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr(files, "read_range", without_descriptors)
    assert is_error(node.client.call("SAVE"), b"ERR")
    monkeypatch.setattr(files, "read_range", read_range)
    assert node.list_after_power_cut() == [b"a"]
