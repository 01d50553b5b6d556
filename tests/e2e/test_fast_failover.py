"""Tests cluster-fast-failover on real processes: what counts as a crash, and nodes without it."""

from __future__ import annotations

import os
import resource
import socket
from contextlib import ExitStack, closing, contextmanager

import pytest

from starling.tools.lib.client.connection import Client
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST, LocalCluster
from starling.tools.lib.local.layout import Layout
from starling.tools.lib.local.ports import BUS_OFFSET, free_port
from starling.tools.lib.nodes.topology import cluster_info, own_view
from tests.e2e import scenarios
from tests.e2e.cluster import RunningCluster
from tests.e2e.kill_times import TAGS, Shard
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

OPTIONS = {
    "cluster-fast-failover": "yes",
    "cluster-node-timeout": "600000",  # No test lasts long enough for a failover by timeout.
    "enable-debug-command": "yes",
    "repl-diskless-sync-delay": "0",
}


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with RunningCluster(tmp_path_factory.mktemp("fast"), tls=True, **OPTIONS) as cluster:
        yield cluster


@pytest.fixture
def cluster(running):
    running.wait_until_ok()
    return running


def logged(cluster, text):
    return sum(node_dir.log.read_text().count(text) for node_dir in cluster.local.node_dirs)


@contextmanager
def no_fail(cluster):
    before = logged(cluster, "as failing")
    yield
    assert logged(cluster, "as failing") == before


def wait_for_checks(replica):
    """Waits until a replica without a replication link has probed its primary several times."""

    def pings():
        # As in Redis, CLUSTER INFO omits a message type until the first such message.
        return int(cluster_info(replica).get("cluster_stats_messages_ping_sent", 0))

    due = pings() + 12
    until("crash checks", lambda: pings() >= due)


@contextmanager
def configured(client, name, value):
    before = client.call("CONFIG", "GET", name)[1]
    client.call("CONFIG", "SET", name, value)
    try:
        yield
    finally:
        client.call("CONFIG", "SET", name, before)


@contextmanager
def full_accept_queue(cluster, port):
    with cluster.paused(port), ExitStack() as stack:
        for _ in range(520):
            connection = stack.enter_context(socket.socket())
            connection.setblocking(False)
            connection.connect_ex((HOST, port + BUS_OFFSET))
        yield


@contextmanager
def blocked_by(cluster, port, *request):
    with closing(Client((HOST, port), cluster.local.access)) as client:
        client.call("PING")
        with pytest.raises(AdminError, match="does not answer"):
            client.call(*request, timeout_s=0.05)
        yield


def slow_command(cluster, port):
    return blocked_by(cluster, port, "DEBUG", "SLEEP", 1.5)


@contextmanager
def slow_script(cluster, port):
    client = cluster.client(port)
    with configured(client, "busy-reply-threshold", 100):
        try:
            with blocked_by(cluster, port, "EVAL", "while true do end", 0):
                yield
        finally:
            until("the script to be killed", lambda: client.pipeline([("SCRIPT", "KILL")]) == [b"OK"])
            until("the script to end", lambda: client.pipeline([("PING",)]) == [b"PONG"])


@contextmanager
def no_descriptors(cluster, port):
    if not hasattr(resource, "prlimit"):
        pytest.skip("needs prlimit")
    pid = cluster.node_dir(port).pid()
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        yield
    finally:
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)


@contextmanager
def certificate_reload(cluster, port):
    client, ca_file = cluster.client(port), cluster.local.tls.ca_file
    (copy := ca_file.with_suffix(".new")).write_bytes(ca_file.read_bytes() * 2)
    with configured(client, "tls-ca-cert-file", str(copy)):
        yield


def setting(name, value):
    return lambda cluster, port: configured(cluster.client(port), name, value or free_port())


FAULTS = {
    "SIGSTOP": RunningCluster.paused,
    "accept-queue": full_accept_queue,
    "slow-command": slow_command,
    "slow-script": slow_script,
    "descriptors": no_descriptors,
    "certificate": certificate_reload,
    "maxclients": setting("maxclients", 1),
    "tls-cluster": setting("tls-cluster", "no"),
    "port": setting("tls-port", None),
    "bind": setting("bind", "0.0.0.0"),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_live_primary_that_has_lost_its_replica_is_not_failed_over(cluster, fault):
    port, replica_port = Shard(cluster, TAGS[0]).ports
    replica, primary_id = cluster.client(replica_port), own_view(cluster.client(port)).id
    # The wrong password keeps the replication link down, so that the replica goes on checking.
    with no_fail(cluster), FAULTS[fault](cluster, port), configured(replica, "masterauth", "wrong"):
        for other in set(cluster.ports) - {port}:
            cluster.client(other).call("DEBUG", "CLUSTERLINK", "KILL", "TO", primary_id)
        replica.call("CLIENT", "KILL", "TYPE", "master")
        wait_for_checks(replica)
    assert own_view(cluster.client(port)).slots


def test_a_primary_that_is_loading_its_data_is_not_failed_over(cluster):
    port, replica_port = Shard(cluster, TAGS[1]).ports
    cluster.client(port).call("DEBUG", "POPULATE", 30_000, TAGS[1])
    cluster.save(port)

    with no_fail(cluster):
        with cluster.paused(replica_port):
            cluster.kill(port)
            cluster.local.start(cluster.node_dir(port))
            until("a reply", lambda: cluster.client(port).pipeline([("PING",)]), despite=AdminError)
        cluster.wait_until_ok()


def test_the_other_shards_serve_while_a_primary_without_a_replica_restarts(cluster):
    shard, other = Shard(cluster, TAGS[2]), Shard(cluster, TAGS[0])
    with no_fail(cluster):
        cluster.kill(*reversed(shard.ports))
        for port in shard.ports:
            assert other.writable_port()
            cluster.restart(port)
        cluster.wait_until_ok()


def test_a_crash_loop_causes_one_election(cluster):
    shard, before = Shard(cluster, TAGS[0]), logged(cluster, "election won")
    port = shard.primary
    shard.kill_primary()
    for _ in range(3):
        cluster.restart(port)
        cluster.kill(port)
    cluster.restart(port)
    cluster.wait_until_ok()
    assert logged(cluster, "election won") == before + 1


class MixedNodes(LocalCluster):
    """Starts all nodes with cluster-fast-failover, except those at `slow_ports`."""

    def start(self, node_dir, options=None):
        super().start(node_dir, {} if node_dir.port in self.slow_ports else {"cluster-fast-failover": "yes"})


class MixedCluster(RunningCluster):
    def __init__(self, folder, slow_indexes):
        options = {"cluster-node-timeout": "2000", "cluster-write-acks": "1", "repl-diskless-sync-delay": "0"}
        self.local = MixedNodes(folder, Layout(free_port(6), 3, 1, options | {"save": ""}))
        self.local.slow_ports = {self.port + it for it in slow_indexes}
        self.local.up()


SLOW_INDEXES = {"one-without": [0], "one-with": range(1, 6)}


@pytest.mark.parametrize(
    "mix", SLOW_INDEXES if os.environ.get("STARLING_ALL_FAILOVERS") == "1" else ["one-without"]
)
def test_a_cluster_in_which_only_some_nodes_have_the_directive_loses_nothing(tmp_path, mix):
    """The odd node is first the killed primary, then its successor, and then a voter."""
    with MixedCluster(tmp_path, SLOW_INDEXES[mix]) as cluster:
        assert scenarios.kill_under_writers(cluster, (0, 0, 16383), 50)[0].lost == []
