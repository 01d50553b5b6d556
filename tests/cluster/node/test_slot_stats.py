"""Tests the counters of CLUSTER SLOT-STATS on simulated nodes. The hash tag {06S} belongs to slot 0."""

import pytest

from starling.protocol.resp.primitives import encode_command
from starling.testing import Server
from starling.tools.lib.client.connection import Client, as_dict
from starling.tools.lib.nodes.slot_usage import measured_bytes, slot_stats
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.process import SimProcess
from tests.cluster.node.simulated import formed_cluster
from tests.support.waiting import until


def stats(host, slot=0):
    ((_, fields),) = host.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", str(slot), str(slot))
    return as_dict(fields)


def traffic(host, slot=0):
    return stats(host, slot)[b"network-bytes-in"], stats(host, slot)[b"network-bytes-out"]


@pytest.fixture
def cluster():
    return formed_cluster(3, primaries=3, cluster_slot_stats_enabled="yes")


def test_requests_and_replies_count_for_their_slot_only(cluster):
    host, requests = cluster.hosts[0], ([b"SET", b"{06S}", b"value"], [b"GET", b"{06S}"])
    for request in requests:
        host.call(*request)
    host.call("PING")
    assert traffic(host) == (
        sum(len(encode_command(each)) for each in requests),
        len(b"+OK\r\n$5\r\nvalue\r\n"),
    )
    assert traffic(host, 1) == (0, 0)
    host.call("CONFIG", "RESETSTAT")
    assert traffic(host) == (0, 0)


def test_the_counters_start_again_when_the_slot_returns(cluster):
    home, away, _ = cluster.hosts
    home.call("SET", "{06S}", "value")
    for target in (away, home):
        target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "0")
        cluster.simulation.run_for(3000)
    assert (stats(home)[b"key-count"], traffic(home)) == (1, (0, 0))


@pytest.mark.e2e
def test_cpu_time_is_counted_for_the_slot_of_a_script():
    with Server(cluster_enabled=True, cluster_slot_stats_enabled="cpu", cluster_node_timeout=500) as server:
        client = Client((server.host, server.port))
        client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        until("a healthy cluster", lambda: "cluster_state:ok" in client.text("CLUSTER", "INFO"))
        client.call("EVAL", "for i = 1, 100000 do end return redis.call('GET', KEYS[1])", 1, "{06S}")
        assert [slot for slot, metrics in slot_stats(client).items() if metrics["cpu-usec"]] == [0]
        client.close()


def test_withmemory_measures_every_key_without_the_setting(monkeypatch):
    monkeypatch.setattr("starling.tools.lib.nodes.slot_usage._KEYS_PER_MEASUREMENT", 30)
    cluster = formed_cluster(1, primaries=1)
    for number in range(100):
        cluster.set(f"{{06S}}{number}", "x" * (100_000 if number == 50 else 1))
        cluster.set(f"{number}", "x")
    sizes = {}
    SimProcess(
        cluster, "10.0.9.1", lambda _: sizes.update(measured_bytes(Client(("10.0.0.1", PORT)), range(16384)))
    )
    cluster.until(lambda: bool(sizes), 10_000)
    assert 100_000 < sizes[0] < 130_000
    assert sum(map(bool, sizes.values())) == 101
    ((_, whole), *_) = cluster.hosts[0].call(
        "CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", "16383", "withmemory"
    )
    assert whole[2:] == [b"memory-bytes", sizes[0]]
