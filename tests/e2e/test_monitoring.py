"""Scrapes and probes a real cluster over HTTP, during a failover and with misbehaving HTTP clients."""

from __future__ import annotations

import socket

import pytest

from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from tests.cluster.node.monitoring.http_client import Key, key, values
from tests.e2e.cluster import RunningCluster
from tests.e2e.http_client import get
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


def scrape(port: int) -> dict[Key, float]:
    status, text = get(port, "/metrics")
    assert status == 200
    return values(text)


def enable_metrics(cluster: RunningCluster) -> dict[int, int]:
    """Enables metrics on every node. Returns a map from client port to metrics port."""
    first = free_port(len(cluster.local.node_dirs))
    ports = {node_dir.port: first + number for number, node_dir in enumerate(cluster.local.node_dirs)}
    for port, metrics_port in ports.items():
        assert cluster.client(port).call("CONFIG", "SET", "metrics-port", str(metrics_port)) == b"OK"
    return ports


def test_metrics_and_probes_during_a_failover(cluster: RunningCluster) -> None:
    cluster.wait_until_ok()
    ports = enable_metrics(cluster)
    app = cluster.redis()
    for number in range(100):
        app.set(f"key:{number}", number)
    app.close()
    assert {get(port, path)[0] for port in ports.values() for path in ("/live", "/ready")} == {200}
    primaries = [member.address[1] for member in cluster.primaries()]
    found = [scrape(ports[port]) for port in primaries]
    assert sum(each[key("redis_db_keys", db="db0")] for each in found) == 100
    assert sum(each[key("redis_commands_total", cmd="set")] for each in found) == 100
    for each in found:
        assert each[key("redis_cluster_slots_assigned")] == 16384
        assert each[key("starling_members", state="ok")] == 6
        assert each[key("starling_gossip_received_bytes_total", type="ping")] > 0
        assert each[key("redis_memory_used_bytes")] > 0

    dead, others = primaries[0], [port for port in ports if port != primaries[0]]
    cluster.kill(dead)
    until(
        "the others to have found it dead, and its replica to serve",
        lambda: all(
            metrics[key("starling_members", state="fail")] == metrics[key("redis_cluster_state")] == 1
            for metrics in (scrape(ports[port]) for port in others)
        ),
    )
    assert {get(ports[port], "/ready")[0] for port in others} == {200}


@pytest.mark.portable
def test_misbehaving_http_clients_do_not_affect_redis_clients(cluster: RunningCluster) -> None:
    port = enable_metrics(cluster)[cluster.port]
    client = cluster.client(cluster.port)
    stalled = [socket.create_connection((HOST, port)) for _ in range(100)]
    for each in stalled[::2]:
        each.sendall(b"GET /metrics HTTP/1.1\r\n")
    with socket.create_connection((HOST, port)) as endless, pytest.raises(OSError):
        while True:
            endless.sendall(b"x" * 65536)
    assert get(port, "/live") == (200, "This node lives\n")
    assert scrape(port)[key("redis_connected_clients")] < 20
    assert client.call("PING") in (b"PONG", "PONG")
    for each in stalled:
        each.close()
