"""Tests for shared function libraries beside the replication of FUNCTION commands."""

import pytest

from starling.cluster.core.data.shared_content import SIZE_MAX
from tests.cluster.node.autopilot.managed import Managed
from tests.cluster.node.shared.cluster import codes, differences, library
from tests.cluster.node.simulated import config_set
from tests.cluster.node.standalone.clients import Client
from tests.support.managed import stable_cluster

pytestmark = pytest.mark.slow


def assert_everywhere(cluster, *expected):
    assert [codes(host) for host in cluster.hosts] == [sorted(expected)] * len(cluster.hosts)


def test_a_library_reaches_spares_and_outlives_the_data(cluster):
    assert cluster.share("FUNCTION", "LOAD", library(1)) == b"lib"
    assert_everywhere(cluster, library(1))
    assert b"already exists" in cluster.share("FUNCTION", "LOAD", library(2))
    assert b"Function f already exists" in cluster.share("FUNCTION", "LOAD", library(2, "other"))
    assert b"compiling" in cluster.share("FUNCTION", "LOAD", "REPLACE", library("("))
    cluster.add_host()
    cluster.restart(*cluster.hosts)
    assert cluster.standalone().call("FCALL", "f", 0) == 1
    cluster.settle()
    assert_everywhere(cluster, library(1))


def test_no_snapshot_brings_a_deleted_library_back(cluster):
    cluster.primary.call("FUNCTION", "LOAD", library(1))
    for host in cluster.hosts:
        host.call("SAVE")
    assert cluster.share("FUNCTION", "DELETE", "lib") == b"OK"
    assert cluster.share("FUNCTION", "DELETE", "lib") == b"ERR Library not found"
    cluster.restart(*cluster.hosts)
    cluster.settle()
    assert_everywhere(cluster)
    assert cluster.owner().call("FUNCTION", "LOAD", library(2)) == b"lib"
    cluster.fail_over()
    assert_everywhere(cluster, library(2))


def test_function_writes_on_the_standalone_port_survive_failovers(cluster):
    cluster.share("FUNCTION", "LOAD", library(1))
    payload = cluster.primary.call("FUNCTION", "DUMP")
    for request, expected in (
        (("LOAD", "REPLACE", library(2)), [library(2)]),
        (("FLUSH",), []),
        (("RESTORE", payload), [library(1)]),
    ):
        assert cluster.standalone().call("FUNCTION", *request) in (b"OK", b"lib")
        cluster.fail_over()
        assert_everywhere(cluster, *expected)


def test_a_function_write_on_a_nodes_own_port_is_shared(cluster):
    cluster.share("FUNCTION", "LOAD", library(1))
    assert cluster.direct(cluster.primary).call("FUNCTION", "FLUSH") == b"OK"
    assert differences(cluster.primary) == {}
    cluster.fail_over()
    assert_everywhere(cluster)


def test_each_primary_accepts_the_same_change_once_as_in_redis():
    cluster = Managed()
    primaries = [host for host in cluster.hosts if host.node.core.me.owned]
    clients = [Client(cluster, host, 7000) for host in primaries]

    def on_each(*request):
        return [each.call("FUNCTION", *request) for each in clients]

    assert on_each("LOAD", library(1)) == [b"lib"] * 3
    assert on_each("LOAD", library(1)) == [b"ERR Library 'lib' already exists"] * 3
    payload = clients[0].call("FUNCTION", "DUMP")
    assert on_each("LOAD", "REPLACE", library(2)) == [b"lib"] * 3
    assert on_each("DELETE", "lib") == [b"OK"] * 3
    assert on_each("DELETE", "lib") == [b"ERR Library not found"] * 3
    assert on_each("RESTORE", payload) == [b"OK"] * 3
    cluster.simulation.run_for(1000)
    assert_everywhere(cluster, library(1))


def test_a_change_that_the_cluster_refuses_leaves_the_shared_library(cluster):
    cluster.share("FUNCTION", "LOAD", library(1))
    huge = library(2) + b" " * SIZE_MAX
    assert cluster.direct(cluster.primary).call("FUNCTION", "LOAD", "REPLACE", huge).startswith(b"UNCERTAIN")
    cluster.run(1000)
    assert_everywhere(cluster, library(1))


def test_a_library_waits_for_a_write_pause(cluster):
    cluster.primary.call("CLIENT", "PAUSE", "60000", "WRITE")
    assert cluster.share("FUNCTION", "LOAD", library(1)).startswith(b"PARTIAL")
    assert_everywhere(cluster)
    cluster.primary.call("CLIENT", "UNPAUSE")
    cluster.run(200)
    assert_everywhere(cluster, library(1))


def test_shared_libraries_do_not_prevent_an_import(cluster):
    cluster.share("FUNCTION", "LOAD", library(1))
    client = cluster.direct(cluster.primary)
    assert [client.call("CLUSTER", "IMPORT", step) for step in ("START", "COMPLETE", "END")] == [b"OK"] * 3
    cluster.run(200)
    assert_everywhere(cluster, library(1))


def test_libraries_change_while_shards_are_added_and_removed():
    cluster = Managed(spares=2)
    entry = cluster.hosts[0]
    for shards in ("4", "3"):
        assert entry.call("CLUSTER", "SHAPE", "SET", "SHARDS", shards) == b"OK"
        cluster.until(
            lambda: any(host.node.cluster.migrations.is_migrating for host in cluster.hosts), 60_000
        )
        assert entry.call("CLUSTER", "SHARED", "FUNCTION", "LOAD", "REPLACE", library(shards)) == b"lib"
        cluster.until_stable()
        assert_everywhere(cluster, library(shards))
    assert not any(host.node.server.statistics.unexpected_errors for host in cluster.hosts)


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_a_library_that_is_deleted_without_the_autopilot_stays_deleted(appendonly):
    cluster = stable_cluster(3, appendonly=appendonly, appendfsync="always")
    for name in ("kept", "gone"):
        assert cluster.hosts[0].call("CLUSTER", "SHARED", "FUNCTION", "LOAD", library(1, name, name))
    config_set(cluster.hosts, "cluster-shards", "0")
    cluster.until(lambda: all(host.node.core.shared.why_unavailable for host in cluster.hosts), 30_000)
    for host in cluster.hosts:
        assert host.call("FUNCTION", "DELETE", "gone") == b"OK"
    for shards in "03":
        for host in cluster.hosts:
            host.crash()
            host.settings["cluster_shards"] = shards
            host.start()
        cluster.simulation.run_for(10_000)
        assert [codes(host) for host in cluster.hosts] == [[library(1, "kept", "kept")]] * 3
