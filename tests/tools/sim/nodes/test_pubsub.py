"""Tests Pub/Sub and blocking commands in a cluster of complete servers on a simulated network."""

from __future__ import annotations

import pytest

from starling.cluster.node.server import ServerNode
from starling.cluster.store.values.list import List
from starling.protocol.resp.types import Push
from starling.tools.sim.nodes.cluster import SimCluster, SimHost


def listening(host: SimHost, *args: bytes) -> list[object]:
    """Runs a command in a new session, and returns the list that collects its later push messages."""
    got: list[object] = []
    node: ServerNode = host.node
    session = node.engine.open("10.0.0.9:1", "10.0.0.1:6379", got.append, lambda: None)
    node.engine.serve(session, list(args))
    got.clear()
    return got


def test_published_messages_reach_all_nodes_in_order() -> None:
    cluster = SimCluster(5, 6)
    cluster.form(primaries=3)
    subscribers = [listening(host, b"SUBSCRIBE", b"news") for host in cluster.hosts]
    for number in range(20):
        cluster.hosts[0].call("PUBLISH", "news", str(number))
    cluster.simulation.run_for(1000)
    expected = [Push([b"message", b"news", b"%d" % number]) for number in range(20)]
    assert subscribers == [expected] * 6


def test_sharded_messages_stay_within_the_shard() -> None:
    cluster = SimCluster(6, 6)
    cluster.form(primaries=3)
    hosts = cluster.hosts
    owner = next(host for host in hosts if _has_slot(host, owner=True))
    shard = [host for host in hosts if _has_slot(host, owner=False)]
    assert len(shard) == 2
    subscribers = {host.node.core: listening(host, b"SSUBSCRIBE", b"foo") for host in hosts if host.node.core}
    owner.call("SPUBLISH", "foo", "hi")
    cluster.simulation.run_for(1000)
    for host in hosts:
        assert host.node.core is not None
        received = subscribers[host.node.core]
        assert received == ([Push([b"smessage", b"foo", b"hi"])] if host in shard else [])


def _has_slot(host: SimHost, *, owner: bool) -> bool:
    core = host.node.core
    assert core is not None
    holder = core.owners[12182]
    assert holder is not None
    return holder is core.me or (not owner and core.me.primary_id == holder.node_id)


def test_pop_served_to_a_blocked_client_is_replicated() -> None:
    cluster = SimCluster(7, 6)
    cluster.form(primaries=3)
    owner = next(host for host in cluster.hosts if _has_slot(host, owner=True))
    replica = next(host for host in cluster.hosts if host is not owner and _has_slot(host, owner=False))
    listening(owner, b"BLPOP", b"foo", b"0")
    owner.call("RPUSH", "foo", "a", "b")
    cluster.simulation.run_for(1000)
    assert owner.call("LRANGE", "foo", "0", "-1") == [b"b"]
    entry = replica.node.server.databases[0].peek(b"foo")
    assert entry is not None
    assert isinstance(entry.value, List)
    assert list(entry.value) == [b"b"]


@pytest.mark.slow
def test_packet_loss_and_a_crash_neither_lose_nor_duplicate_messages() -> None:
    cluster = SimCluster(8, 9)
    cluster.form(primaries=3)
    cluster.network.conditions.loss = 0.1
    subscribers = [listening(host, b"SUBSCRIBE", b"news") for host in cluster.hosts]
    for number in range(60):
        if number == 20:
            cluster.hosts[8].crash()
        for publisher in (0, 1):
            cluster.hosts[publisher].call("PUBLISH", "news", f"{publisher}:{number}")
        cluster.simulation.run_for(20)
    cluster.simulation.run_for(5000)
    for subscriber in subscribers[:8]:
        for publisher in (0, 1):
            published = [Push([b"message", b"news", b"%d:%d" % (publisher, number)]) for number in range(60)]
            assert [push for push in subscriber if push in published] == published
        assert len(subscriber) == 120
