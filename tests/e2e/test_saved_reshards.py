"""Slot moves between real processes that save their data, or that are full."""

from __future__ import annotations

import pytest

from starling.tools.lib.client.connection import info
from tests.e2e.cluster import RunningCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e
KEYS = [f"key:{number}" for number in range(4000)]


@pytest.fixture
def cluster(tmp_path):
    with RunningCluster(tmp_path, 3, 0, save="3600 1") as running:
        yield running


def reshard(cluster, source, target, slots, *options):
    route = "--from", source.id, "--to", target.id
    return cluster.starling("reshard", cluster.address, *route, "--slots", str(slots), "--yes", *options)


def test_saved_keys_survive_kill_9_of_all_nodes_after_each_kind_of_reshard(cluster):
    with cluster.redis() as client:
        client.mset_nonatomic(dict.fromkeys(KEYS, 1))
    first, second, third = cluster.primaries()
    ports = [each.address[1] for each in (first, second, third)]
    for port in ports:
        cluster.client(port).call("SAVE")
    reshard(cluster, first, second, 3000, "--method", "atomic")
    reshard(cluster, first, third, 200, "--method", "keys")
    cluster.kill(*ports)
    cluster.restart(*ports)
    cluster.wait_for_state_ok()
    with cluster.redis() as client:
        assert client.mget_nonatomic(KEYS).count(b"1") == len(KEYS)


def test_a_full_cache_takes_all_slots_of_another_and_a_refusal_reaches_both_sides(cluster):
    source, target, _ = cluster.primaries()
    nodes = [cluster.client(each.address[1]) for each in (source, target)]
    with cluster.redis() as client:
        client.mset_nonatomic(dict.fromkeys(KEYS, "v" * 6000))
    limit = int(info(nodes[1], "memory")["used_memory"])
    nodes[1].call("CONFIG", "SET", "maxmemory", limit)
    slots = min(source.slots), max(source.slots)
    task = nodes[1].call("CLUSTER", "MIGRATION", "IMPORT", *slots)

    def errors():
        return [row[13] for node in nodes for row in node.call("CLUSTER", "MIGRATION", "STATUS", "ID", task)]

    until("the refusal", lambda: sum(map(bool, errors())) == 2)
    assert [error[:4] for error in errors()] == [b"OOM "] * 2
    nodes[1].call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    reshard(cluster, source, target, len(source.slots))
    assert int(info(nodes[1], "stats")["evicted_keys"]) > 1000
    assert nodes[1].call("DBSIZE") > 1000
