"""Uses redis-cli and redis-py against real processes during reshards, restarts and failovers."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.tools.lib.client.connection import Client, ServerError
from starling.tools.lib.local.cluster import HOST
from tests.conftest import needs_redis
from tests.e2e import scenarios
from tests.e2e.broadcast import broadcast
from tests.e2e.cluster import NODE_TIMEOUT_MS, RunningCluster
from tests.e2e.conftest import plain_and_tls
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, by_tls: bool) -> Iterator[RunningCluster]:
    """Six nodes shared by this file's tests. Each test must leave the cluster healthy."""
    with RunningCluster(tmp_path_factory.mktemp("cluster"), tls=by_tls) as running:
        yield running


@plain_and_tls
@needs_redis
def test_redis_cli_follows_redirects(cluster: RunningCluster) -> None:
    lines = [f"SET cli:{number} value:{number}" for number in range(200)]
    lines += [f"GET cli:{number}" for number in range(200)]
    output = cluster.redis_cli("-c", "-p", str(cluster.port), input="\n".join(lines))
    replies = [line for line in output.splitlines() if not line.startswith("-> Redirected")]
    assert replies == ["OK"] * 200 + [f"value:{number}" for number in range(200)]


@plain_and_tls
@needs_redis
def test_redis_cli_check_passes(cluster: RunningCluster) -> None:
    text = cluster.redis_cli("--cluster", "check", cluster.address)
    assert "[OK] All nodes agree about slots configuration." in text
    assert "[OK] All 16384 slots covered." in text


@plain_and_tls
def test_starling_check_passes(cluster: RunningCluster) -> None:
    text = cluster.starling("check", cluster.address)
    assert "[OK] All nodes agree about slots configuration." in text
    assert "[OK] All 16384 slots covered." in text


@plain_and_tls
def test_redis_py_sees_every_shard(cluster: RunningCluster) -> None:
    client = cluster.redis()
    for number in range(300):
        client.set(f"py:{number}", number)
    assert [client.get(f"py:{number}") for number in range(300)] == [b"%d" % number for number in range(300)]
    client.close()
    # CLUSTER SLOTS omits a replica until gossip has spread its replication offset.
    until("all nodes to be listed", lambda: _servers(cluster) == ["primary"] * 3 + ["replica"] * 3)


def _servers(cluster: RunningCluster) -> list[str]:
    with cluster.redis() as client:
        return sorted(str(node.server_type) for node in client.nodes_manager.nodes_cache.values())


@plain_and_tls
@needs_redis
def test_a_reshard_under_load_causes_no_errors(cluster: RunningCluster) -> None:
    stats, lost = scenarios.reshard_there_and_back(cluster, slots=100)
    assert stats.errors == []
    assert stats.stale_reads == []
    assert lost == {}
    assert stats.reads > 0
    cluster.wait_until_ok()


@plain_and_tls
def test_published_messages_reach_every_node_once_and_in_order(cluster: RunningCluster) -> None:
    result = broadcast(cluster, messages=600)
    assert result.messages == 600
    assert result.faults == []


@plain_and_tls
def test_a_rolling_restart_causes_no_errors(cluster: RunningCluster) -> None:
    primary = cluster.primaries()[0]
    successor = cluster.replica_of(primary)
    stats, lost = scenarios.restart(cluster, [primary.address[1], successor.address[1]])
    assert stats.errors == []
    assert stats.stale_reads == []
    assert lost == {}
    assert primary.id in {member.id for member in cluster.primaries()}


def test_a_killed_primary_is_replaced(cluster: RunningCluster) -> None:
    found = scenarios.kill_primaries(cluster, rounds=1)
    assert len(found.kills) == 1
    assert found.wrongly_lost == []
    assert cluster.health().is_healthy


def test_a_paused_primary_steps_down(cluster: RunningCluster) -> None:
    found = scenarios.pause_primary(cluster, pause_s=3.0)
    assert found.violations == []
    assert found.rounds > 5
    assert cluster.health().is_healthy


def test_a_restarted_cluster_keeps_its_nodes_and_slots(tmp_path: Path, by_tls: bool) -> None:
    with RunningCluster(tmp_path, replicas=0, tls=by_tls) as cluster:
        before = {member.id: member.slots for member in cluster.primaries()}
        cluster.stop()
        cluster.local.up()
        assert {member.id: member.slots for member in cluster.primaries()} == before


def test_a_long_script_causes_no_failover(cluster: RunningCluster) -> None:
    before = {member.id for member in cluster.primaries()}
    busy, other = cluster.primaries()[:2]
    port, other_port = busy.address[1], other.address[1]
    cluster.client(port).call("CONFIG", "SET", "busy-reply-threshold", 100)
    ended: list[str] = []

    def run() -> None:
        caller = Client((HOST, port), cluster.local.access)
        try:
            caller.call("EVAL", "while true do end", 0)
        except ServerError as error:
            ended.append(error.reply)
        caller.close()

    def is_busy() -> bool:
        try:
            cluster.client(port).call("PING")
        except ServerError as error:
            return error.reply.startswith("BUSY ")
        return False

    def last_pong_ms() -> int:
        lines = cluster.client(other_port).text("CLUSTER", "NODES").splitlines()
        return next(int(line.split()[5]) for line in lines if line.startswith(busy.id))

    script = threading.Thread(target=run)
    script.start()
    until("the node says that it is busy", is_busy)
    due_ms = time.time() * 1000 + 3 * NODE_TIMEOUT_MS  # Long enough for a failover to happen.
    until("the busy node to answer pings for three node timeouts", lambda: last_pong_ms() > due_ms)
    assert is_busy()
    cluster.client(port).call("SCRIPT", "KILL")
    script.join(10)
    assert "Script killed by user" in ended[0]
    assert {member.id for member in cluster.primaries()} == before
    assert cluster.health().is_healthy
