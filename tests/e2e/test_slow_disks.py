"""Tests on real processes that a slow disk delays only what must wait for it."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import pytest

from starling.tools.lib.client.connection import Client, info
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from tests.e2e.unsharded import UnshardedCluster
from tests.support.slow_disk import SlowDisks
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

TIMEOUT_S = 60
OPTIONS = {
    "appendfsync": "everysec",
    "cluster-node-timeout": "5000",
    "cluster-write-acks-timeout-ms": "30000",
    "enable-debug-command": "yes",
    "save": "3600 1",
}


class Nodes:
    """Three unsharded nodes, of which none may fsync on its event loop once it serves."""

    def __init__(self, cluster, disks):
        self.cluster, self.disks = cluster, disks
        self.primary, self.replicas = cluster.wait_for_roles()
        self.ports = [self.primary, *self.replicas]
        self.count = 0
        for port in self.ports:
            self.wait_for_rewrite(port)
            disks.forget_calls(port)

    def call(self, port, *request):
        return self.cluster.client(port).call(*request, timeout_s=TIMEOUT_S)

    def field(self, port, name):
        return info(self.cluster.client(port)).get(name)

    def logged(self, port, text):
        return self.cluster.log(port).count(text)

    def write(self):
        """Writes on the original primary, which needs the ack of a replica."""
        self.count += 1
        assert self.call(self.primary, "INCR", "count") == self.count

    def write_until(self, what, holds):
        def check():
            self.write()
            self.assert_no_loop_waited()
            return holds()

        until(what, check, TIMEOUT_S)

    def wait_for_rewrite(self, port):
        names = "aof_rewrite_scheduled", "aof_rewrite_in_progress"
        until("the rewrite", lambda: all(self.field(port, name) == "0" for name in names), TIMEOUT_S)

    def aof_fsyncs(self, port):
        return sum("incr" in each.name for each in self.disks.calls(port))

    def assert_no_loop_waited(self):
        assert not [each for port in self.ports for each in self.disks.calls(port) if each.caller == "loop"]


@pytest.fixture
def nodes(tmp_path):
    disks = SlowDisks(tmp_path)
    cluster = UnshardedCluster(tmp_path / "nodes", command=disks.command(), **OPTIONS)
    with cluster, ExitStack() as stack:
        for port in cluster.standalone_ports:
            stack.callback(disks.recover, port)
        yield Nodes(cluster, disks)


def test_writes_go_on_while_all_disks_become_slow_one_after_another(nodes):
    primary = nodes.primary
    nodes.disks.delay(primary, 8)
    nodes.write_until("two seconds of that fsync", lambda: nodes.field(primary, "aof_delayed_fsync") != "0")
    for port in nodes.replicas:
        nodes.disks.delay(port, 8)
    nodes.write_until("the stall to end", lambda: nodes.logged(primary, "healthy again"))


def test_a_primary_whose_fsync_hangs_hands_over_and_keeps_answering(nodes):
    address = HOST, nodes.cluster.standalone_ports[nodes.primary]

    def write():
        try:
            return client.call("INCR", "count")
        except AdminError as error:
            assert not isinstance(error.__cause__, TimeoutError)
            return 0

    def is_replaced():
        write()
        return any(nodes.field(port, "role") == "master" for port in nodes.replicas)

    nodes.disks.hang(nodes.primary)
    with closing(Client(address, timeout_s=30)) as client:
        until("the hand-over", is_replaced, TIMEOUT_S)
        until("a write through the old primary", write, TIMEOUT_S)
    assert nodes.field(nodes.primary, "role") == "slave"
    nodes.assert_no_loop_waited()


def test_fsyncs_can_be_turned_off_while_they_are_slow(nodes):
    for port in nodes.ports:
        nodes.disks.delay(port, 3)
    nodes.write_until("an fsync", lambda: nodes.aof_fsyncs(nodes.primary))

    def is_set():
        return all(b"no" in nodes.call(port, "CONFIG", "GET", "appendfsync") for port in nodes.ports)

    with closing(nodes.cluster.plain_client(nodes.primary)) as client, ThreadPoolExecutor() as pool:
        reply = pool.submit(client.call, "CONFIG", "SET", "appendfsync", "no")
        nodes.write_until("the reply", reply.done)
    assert reply.result() == b"OK"
    nodes.write_until("the setting", is_set)


def test_long_transactions_do_not_make_a_working_disk_look_stalled(nodes):
    for port in nodes.replicas:  # A sleeping primary answers no pings, unlike a computing one.
        nodes.call(port, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    nodes.disks.delay(nodes.primary, 1)
    nodes.write_until("an fsync", lambda: nodes.field(nodes.primary, "aof_pending_bio_fsync") == "1")
    transaction = [("MULTI",), ("INCR", "other"), ("DEBUG", "SLEEP", 7), ("EXEC",)]
    with suppress(AdminError):
        nodes.cluster.client(nodes.primary).pipeline(transaction, timeout_s=TIMEOUT_S)
    until("the fsync", lambda: nodes.field(nodes.primary, "aof_pending_bio_fsync") == "0", TIMEOUT_S)
    assert not nodes.logged(nodes.primary, "This node is sick")


def test_a_save_causes_a_failover_only_if_its_fsync_hangs(nodes):
    nodes.disks.delay(nodes.primary, 3.3)  # The two fsyncs outlast the node timeout.
    nodes.call(nodes.primary, "SAVE")
    assert [each.caller for each in nodes.disks.calls(nodes.primary)].count("loop") == 2
    assert not any(nodes.logged(port, "Starting a failover election") for port in nodes.replicas)
    nodes.disks.hang(nodes.primary)
    with suppress(AdminError):
        nodes.cluster.client(nodes.primary).call("SAVE", timeout_s=1)
    until(
        "the failover", lambda: "master" in (nodes.field(port, "role") for port in nodes.replicas), TIMEOUT_S
    )


def test_no_appendfsync_on_rewrite_covers_a_bgsave(nodes):
    port = nodes.primary
    nodes.write()
    nodes.call(port, "WAITAOF", 1, 0, 0)
    nodes.call(port, "CONFIG", "SET", "no-appendfsync-on-rewrite", "yes", "rdb-key-save-delay", 600_000_000)
    nodes.call(port, "BGSAVE")
    nodes.disks.forget_calls(port)
    nodes.write()
    assert nodes.call(port, "WAITAOF", 1, 0, 1500)[0] == 0
    assert not nodes.aof_fsyncs(port)
    nodes.call(port, "FLUSHALL")  # This kills the child.
    assert nodes.call(port, "WAITAOF", 1, 0, 0)[0] == 1


def test_flushes_rewrites_and_full_syncs_leave_their_fsyncs_to_threads(nodes):
    port, replica = nodes.primary, nodes.replicas[0]
    nodes.call(port, "FLUSHALL")
    for request in ("BGREWRITEAOF", "CONFIG SET appendonly no", "CONFIG SET appendonly yes"):
        nodes.write()
        nodes.call(port, *request.split())
        nodes.wait_for_rewrite(port)
    before = nodes.field(replica, "aof_rewrites")
    nodes.call(replica, "DEBUG", "CHANGE-REPL-ID")
    nodes.call(replica, "CLIENT", "KILL", "TYPE", "master")
    nodes.write_until("a full sync", lambda: nodes.field(replica, "aof_rewrites") != before)
    nodes.wait_for_rewrite(replica)
    nodes.assert_no_loop_waited()
