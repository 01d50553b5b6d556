"""Tests that simulated nodes start from copied directories and damaged AOFs."""

import random

import pytest

from starling.tools.sim.nodes.aof_damage import DAMAGES, damage_aof, repair_aof
from starling.tools.sim.nodes.cluster import SimCluster


def standalone(*elements):
    cluster = SimCluster(1, 1, cluster_enabled="no", appendonly="yes", appendfsync="always")
    for element in elements:
        cluster.ask("RPUSH", "list", element)
    return cluster, cluster.hosts[0]


def elements_of(host):
    return b" ".join(host.call("LRANGE", "list", "0", "-1")).decode()


@pytest.mark.parametrize("address", [{}, {"host": "10.0.0.1", "port": "7001"}], ids=["ip", "port"])
def test_a_copy_runs_beside_its_original(address):
    cluster, original = standalone("old")
    files = original.copy_directory()
    original.call("RPUSH", "list", "original")
    copy = cluster.start_copy(files, **address)
    copy.call("RPUSH", "list", "copy")
    assert (elements_of(original), elements_of(copy)) == ("old original", "old copy")
    assert copy.node.replication.id != original.node.replication.id


def test_a_copy_has_the_id_of_its_original():
    cluster = SimCluster(1, 1)
    cluster.form(primaries=1)
    cluster.hosts[0].crash()
    assert cluster.start_copy(cluster.hosts[0].copy_directory()).node_id == cluster.hosts[0].node_id


def test_a_restored_directory_replaces_all_files_durably():
    _, host = standalone("old")
    files = host.copy_directory()
    host.call("RPUSH", "list", "new")
    host.call("SAVE")
    host.crash()
    host.restore_directory(files)
    host.disk.cut_power(random.Random(1))
    assert host.copy_directory() == files
    host.start()
    assert elements_of(host) == "old"


@pytest.mark.parametrize(
    ("damage", "results"),
    [("flip-bit", {"a1 b0", "a0 b1"}), ("delete-command", {"a0", "b0"}), ("cut-end", {"", "a0"})],
)
def test_a_damaged_aof_loads_other_data(damage, results):
    found = set()
    for rng in (None, *map(random.Random, range(3))):
        _, host = standalone("a0", "b0")
        host.crash()
        assert damage_aof(host, damage, rng)
        if damage != "cut-end":
            repair_aof(host)
        host.start()
        found.add(elements_of(host))
    assert found == results


def test_an_aof_without_writes_is_not_damaged():
    _, host = standalone()
    host.crash()
    assert not any(damage_aof(host, damage) for damage in DAMAGES)
