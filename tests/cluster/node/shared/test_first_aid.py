"""Tests that shared directives can be changed while the disks fail, on simulated nodes."""

import pytest

from tests.cluster.node.shared.cluster import OWN_PORT, Sharing, differences, user
from tests.cluster.node.simulated import restart, set_fault
from tests.cluster.node.standalone.clients import Client
from tests.support.managed import stable_cluster

pytestmark = pytest.mark.slow

FAULTS = ["full", "read-only", "slow", "hanging-fsync"]


def timeouts(cluster):
    return {host.node.options.timeout for host in cluster.alive()}


def recover(cluster, timeout):
    """Repairs the disks, and checks that `timeout` stays in force until it is stored and after a restart."""

    def is_stored():
        assert timeouts(cluster) == {timeout}
        return not any(differences(host) or host.node.core.shared.store.is_saving for host in cluster.hosts)

    set_fault(cluster.hosts, None)
    cluster.until(is_stored, 30_000)
    restart(*cluster.hosts)
    assert timeouts(cluster) == {timeout}


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("is_sharded", [False, True])
def test_the_last_change_applies_at_once_and_is_stored_later(fault, is_sharded):
    cluster = stable_cluster(6, replicas=1) if is_sharded else Sharing()
    set_fault(cluster.hosts, fault, 3000)
    for host, timeout in zip(cluster.hosts, (700, 900, 800), strict=False):
        client = Client(cluster, host, OWN_PORT).send(
            "CLUSTER", "SHARED", "CONFIG", "SET", "timeout", timeout
        )
        cluster.simulation.run_for(1600)
        assert (client.replies, timeouts(cluster)) == ([b"OK"], {timeout})
    assert client.reply() and client.info()["cluster_unstored_settings"] == "timeout"
    assert not cluster.simulation.run_until(lambda: timeouts(cluster) != {800}, 15_000)
    recover(cluster, 800)


def test_an_earlier_change_that_is_stored_late_does_not_undo_a_later_one(cluster):
    client = cluster.standalone()
    set_fault(cluster.hosts, "hanging-fsync")
    assert client.call("CONFIG", "SET", "timeout", 700) == b"OK"
    assert client.call("CONFIG", "SET", "timeout", 800) == b"OK"
    recover(cluster, 800)


def test_a_shared_value_can_be_unset(cluster):
    cluster.share("CONFIG", "SET", "timeout", 700)
    set_fault(cluster.hosts, "full")
    assert cluster.share("CONFIG", "UNSET", "timeout") == b"OK"
    recover(cluster, 0)


def test_a_node_that_was_away_neither_misses_a_value_nor_brings_an_old_one_back(cluster):
    away = cluster.replica
    set_fault(cluster.hosts, "full")
    away.world.pause()
    assert cluster.share("CONFIG", "SET", "timeout", 700) == b"OK"
    away.crash()
    set_fault([away], None)
    away.start()
    cluster.until(lambda: timeouts(cluster) == {700}, 5000)
    cluster.isolate(away)
    set_fault(cluster.hosts, None)
    assert cluster.share("CONFIG", "SET", "timeout", 800) == b"OK"
    cluster.run(10_000)
    cluster.network.heal()
    cluster.until(lambda: timeouts(cluster) == {800}, 10_000)
    recover(cluster, 800)


def test_one_full_disk_does_not_fail_a_change(cluster):
    set_fault([cluster.replica], "full")
    assert cluster.share("CONFIG", "SET", "timeout", 700) == b"OK"
    assert not differences(cluster.primary)


@pytest.mark.parametrize(
    "change",
    ["ACL SETUSER app on", "CONFIG SET timeout 700 requirepass new", "CONFIG SET sentinel-require-auth yes"],
)
def test_a_change_of_access_still_needs_the_disks(cluster, change):
    set_fault(cluster.hosts, "full")
    assert cluster.share(*change.split()).startswith(b"CLUSTERDOWN")
    assert (timeouts(cluster), user(cluster.primary, "app")) == ({0}, None)


def test_on_healthy_disks_a_delayed_change_is_answered_only_once_it_is_stored(cluster):
    cluster.primary.world.pause()
    assert cluster.direct(cluster.replica).call("CLUSTER", "SHARED", "CONFIG", "SET", "timeout", 700) == b"OK"
    assert cluster.replica.node.core.shared.content.get(0, b"timeout").value == b"700"


@pytest.mark.parametrize("is_shared", [False, True])
@pytest.mark.parametrize("saves", [False, True])
def test_after_an_unstored_appendonly_no_a_restart_loads_the_newer_file(saves, is_shared):
    cluster = Sharing(appendonly="yes", cluster_write_acks="0")
    if is_shared:
        assert cluster.share("CONFIG", "SET", "appendonly", "yes") == b"OK"
    client = cluster.standalone()
    assert client.call("SET", "key", "in the AOF") == b"OK"
    cluster.run(2000)
    set_fault(cluster.hosts, "full")
    assert client.call("CONFIG", "SET", "appendonly", "no") == b"OK"
    assert client.call("SET", "key", "in the snapshot") == b"OK"
    cluster.run(10_000)
    set_fault(cluster.hosts, None)
    for host in cluster.hosts:
        host.node.shutdown(save=saves, now=True, force=False)
    for _ in range(2):
        restart(*cluster.hosts)
        cluster.settle()
        cluster.run(2000)
        assert cluster.standalone().call("GET", "key") == (b"in the snapshot" if saves else b"in the AOF")
        assert cluster.values("appendonly") == ["yes"] * 3


@pytest.mark.parametrize("deleted", [".aof", ".incr.aof", "the contents"])
def test_a_snapshot_supersedes_only_the_aof_that_was_turned_off(deleted):
    cluster = Sharing(appendonly="yes", appendfsync="always", cluster_write_acks="0")
    assert cluster.standalone().call("SET", "key", "old") == b"OK"
    set_fault(cluster.hosts, "full")
    assert cluster.share("CONFIG", "SET", "appendonly", "no") == b"OK"
    set_fault(cluster.hosts, None)
    for host in cluster.hosts:
        host.node.shutdown(save=True, now=True, force=False)
        host.crash()
        # Without its manifest, the next AOF gets the same sequence numbers again.
        host.disk.contents = {name: data for name, data in host.disk.contents.items() if deleted not in name}
        if deleted == "the contents":
            host.disk.contents.update({name: b"" for name in host.disk.contents if ".incr" in name})
    for expected in (b"old", b"new"):
        restart(*cluster.hosts)
        cluster.settle()
        cluster.run(2000)
        assert cluster.standalone().call("GETSET", "key", "new") == expected
        cluster.run(100)


def test_the_aof_is_turned_on_only_once_a_restart_would_load_it():
    cluster = Sharing(appendonly="no")
    set_fault(cluster.hosts, "full")
    assert cluster.share("CONFIG", "SET", "appendonly", "yes").startswith(b"CLUSTERDOWN")


@pytest.mark.parametrize("policy", ["everysec", "always"])
@pytest.mark.parametrize("change", ["appendonly no", "timeout 700"])
def test_first_aid_on_read_only_disks_ends_no_node_without_sick_failover(change, policy):
    cluster = Sharing(
        appendonly="yes", appendfsync=policy, cluster_write_acks="0", cluster_sick_failover="no"
    )
    client = cluster.standalone()
    assert client.call("SET", "key", 1) == b"OK"
    cluster.run(2000)
    set_fault(cluster.hosts, "read-only")
    assert client.call("CONFIG", "SET", *change.split()) == b"OK"
    cluster.run(5000)
    assert not any(host.node.is_stopped for host in cluster.hosts)
    assert client.call("GET", "key") == b"1"
