"""Tests stuck scripts and failed disks on an unsharded cluster of real processes."""

import json
import resource
from contextlib import closing, suppress

import pytest

from starling.tools.lib.client.connection import Client, ServerError, info
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from tests.e2e.managed import TIMEOUT_S
from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

LOOP = "redis.call('FLUSHALL') redis.call('SET', 'partial', 1) while true do pcall(redis.call, 'PING') end"


@pytest.fixture
def cluster(tmp_path):
    options = {"cluster-script-timeout-ms": "500", "cluster-write-acks-timeout-ms": "30000", "save": "3600 1"}
    with UnshardedCluster(tmp_path, **options) as running:
        yield running


def await_sync(cluster, port):
    client = cluster.client(port)
    until("the old primary to sync", lambda: info(client).get("master_link_status") == "up", TIMEOUT_S)


def test_a_stuck_script_leaves_no_trace_and_its_node_returns_as_a_replica(cluster):
    primary, (relay, _) = cluster.wait_for_roles()
    cluster.plain_call(relay, "SET", "before", 1)
    with pytest.raises(ServerError, match="ABORTED Script killed after cluster-script-timeout-ms"):
        cluster.plain_call(relay, "EVAL", "while true do end", 0)
    assert cluster.wait_for_roles()[0] == primary

    commands = [("SET", "partial-1", 1), ("EVAL", LOOP, 0), ("SET", "partial-2", 1), ("EVAL", LOOP, 0)]
    with closing(cluster.plain_client(relay)) as client, pytest.raises(AdminError):
        client.call_all([("MULTI",), *commands, ("EXEC",)])
    await_sync(cluster, primary)
    assert cluster.plain_call(relay, "KEYS", "*") == [b"before"]
    for port in cluster.standalone_ports:
        assert cluster.client(port).call("KEYS", "*") == [b"before"]
    cluster.kill(primary)
    files = list(cluster.node_dir(primary).folder.glob("appendonlydir/*"))
    assert files
    assert not any(b"partial" in path.read_bytes() for path in files)


def test_a_stuck_script_that_is_retried_on_each_new_primary_loses_no_key(tmp_path):
    options = {"cluster-script-timeout-ms": "500", "appendonly": "no", "repl-diskless-sync-delay": "0"}
    with UnshardedCluster(tmp_path, **options, **{"cluster-write-acks-timeout-ms": "30000"}) as cluster:
        primary, (relay, _) = cluster.wait_for_roles()
        cluster.plain_call(relay, "CONFIG", "SET", "repl-diskless-sync-delay", 5)
        cluster.plain_call(relay, "MSET", *(each for key in range(1000) for each in (key, "value")))

        def is_abandoned(port):
            client = Client((HOST, port), cluster.local.access, timeout_s=TIMEOUT_S)
            with pytest.raises(ServerError) as raised, closing(client):
                client.call("EVAL", "redis.call('incr', KEYS[1]) while true do end", 1, "counter")
            return raised.value.reply.startswith("ABORTED Script aborted")

        cluster.client(primary).call("CLIENT", "KILL", "TYPE", "replica")
        for _ in range(4):
            until("a hand-over", lambda: any(map(is_abandoned, cluster.standalone_ports)), TIMEOUT_S)
        cluster.wait_for_roles()
        assert cluster.plain_call(relay, "DBSIZE") == 1000


@pytest.mark.skipif(not hasattr(resource, "prlimit"), reason="needs to change another process's limits")
def test_the_tools_name_a_failed_disk_and_the_primary_hands_over_once_allowed(cluster):
    primary, (relay, _) = cluster.wait_for_roles()
    cluster.plain_call(primary, "SET", "before", "x" * 200_000)
    cluster.plain_call(primary, "CONFIG", "SET", "cluster-sick-failover", "no")
    limit = 100_000, resource.RLIM_INFINITY
    resource.prlimit(cluster.node_dir(primary).pid(), resource.RLIMIT_FSIZE, limit)
    with suppress(ServerError):  # A postponed AOF write may have failed already.
        cluster.plain_call(primary, "SET", "unsaved", 1)
    until(
        "the node to be sick",
        lambda: b"aof-failed" in cluster.client(primary).call("CLUSTER", "INFO"),
        TIMEOUT_S,
    )
    keys = cluster.plain_call(primary, "DBSIZE")

    cause = "is sick: the AOF cannot be written (File too large)"
    assert cause in cluster.starling("check", cluster.address, code=1)
    (problem,) = json.loads(cluster.starling("status", cluster.address, "--json"))["problems"]
    assert (problem["kind"], cause in problem["text"]) == ("sick-primary", True)

    cluster.client(primary).call("CONFIG", "SET", "cluster-sick-failover", "yes")
    await_sync(cluster, primary)
    assert cluster.plain_call(relay, "DBSIZE") == keys
    assert cluster.plain_call(relay, "SET", "after", 1) == b"OK"
    assert cause in cluster.starling("status", cluster.address)
