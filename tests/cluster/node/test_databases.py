"""When the members of a sharded cluster allow databases other than 0, and what a lower count does."""

import pytest

from starling.cluster.node.server import StartError
from starling.cluster.server.selection import ONLY_DATABASE_0
from starling.cluster.spec.options import ServerOptions
from starling.tools.sim.nodes.cluster import SimCluster
from tests.cluster.node.simulated import formed_cluster, logged, restart
from tests.cluster.node.standalone.routing.cluster import Routed, ask

REFUSED = ONLY_DATABASE_0.encode()


@pytest.fixture
def small_hosts(monkeypatch):
    """The addresses of the nodes that have `cluster-databases 1` from their next start."""
    addresses, new_node = {"10.0.0.3"}, SimCluster.new_node

    def start(cluster, host):
        host.settings["cluster_databases"] = "1" if host.host in addresses else "16"
        return new_node(cluster, host)

    monkeypatch.setattr(SimCluster, "new_node", start)
    return addresses


def all_allow(cluster):
    return all(host.core.settings.allows_databases for host in cluster.hosts)


def test_the_default_depends_on_who_manages_the_cluster():
    options = ServerOptions()
    options.set("databases", ["8"])
    options.change({"cluster-shards": "3"})
    assert options.cluster_databases == 1  # A running node keeps its databases.
    assert not dict(options.render())["cluster-databases"]  # CONFIG REWRITE must not make that last.
    options.set("cluster-shards", ["3"])
    assert options.cluster_databases == 8


@pytest.mark.parametrize("spelling", [("cluster-unsharded", ["yes"]), ("cluster-shards", ["1"])])
@pytest.mark.parametrize(("databases", "of_cluster"), [("32", "4"), ("4", "32")])
def test_one_shard_has_the_larger_number_in_both_spellings(spelling, databases, of_cluster):
    options = ServerOptions()
    options.set("cluster-enabled", ["yes"])
    options.set("databases", [databases])
    options.set("cluster-databases", [of_cluster])
    options.set(*spelling)
    assert options.database_count() == 32
    options.change({"cluster-shards": "3"})
    assert options.database_count() == 32


def test_other_databases_begin_when_all_members_have_them_and_then_stay(small_hosts):
    cluster = Routed(nodes=4)
    first, second, small, _ = cluster.hosts
    assert ask(cluster.plain(first), "SELECT 1", "SELECT 0", "MOVE k 1")[::2] == [REFUSED] * 2
    assert first.call("SELECT", "1") == REFUSED
    assert b"cluster_databases_waits_for:10.0.0.3" in first.call("CLUSTER", "INFO")
    small_hosts.clear()
    restart(small)
    cluster.until(lambda: all_allow(cluster), 5000)
    cluster.until(lambda: b" databases 1" in first.disk.contents["nodes.conf"], 5000)
    second.crash()
    restart(first)
    assert first.call("SELECT", "1") == b"OK"


def test_a_client_that_selected_before_its_entry_node_knew_the_members_waits(small_hosts):
    cluster = Routed(standalone_wait_ms="500")
    entry, _, small = cluster.hosts
    peer, client = entry.core.peers[small.node_id], cluster.plain(entry)
    peer.capabilities = None
    selected, written = ask(client, "SELECT 1", f"SET {cluster.key_on(small)} 1")
    assert (selected, small.node.server.stored_count()) == (b"OK", 0)
    assert b"Only database 0" in written


def test_other_databases_wait_for_a_member_that_has_one():
    cluster = formed_cluster(3, primaries=3)
    for host in cluster.hosts:
        assert host.call("SELECT", "1") == b"ERR SELECT is not allowed in cluster mode"
        assert cluster.hosts[0].call("SELECT", "1") != b"OK"
        restart(host, cluster_databases="2")
        cluster.until(cluster.agree, 10_000)
    cluster.until(lambda: all_allow(cluster), 5000)


@pytest.mark.parametrize("rewrites", [False, True])
def test_a_node_does_not_start_without_a_database_that_has_keys(rewrites):
    cluster = Routed(appendonly="yes")
    host = cluster.shards[0]
    assert ask(cluster.plain(), "SELECT 9", f"SET {cluster.key_on(host)} 1") == [b"OK"] * 2
    if rewrites:
        host.call("BGREWRITEAOF")
        cluster.until(lambda: logged(host, "AOF rewrite finished"), 5000)
    with pytest.raises(StartError, match=r"cluster-databases|more than 9 databases"):
        restart(host, cluster_databases="9")
    restart(host, cluster_databases="10")
    cluster.until(lambda: len(host.node.server.databases[9]) == 1, 5000)
