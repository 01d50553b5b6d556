"""Tests starling.testing and the pytest plugin with an unsharded cluster."""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial

import pytest
import redis
from redis.sentinel import Sentinel

from starling.testing import Cluster, Options
from starling.tools.cli import main
from starling.tools.dashboard.play.controller import ClusterPlay
from starling.tools.dashboard.slot import inspect_slot
from starling.tools.dashboard.tables import Tables
from starling.tools.lib.client.connection import Client
from starling.tools.lib.live.autopilot import summarize
from starling.tools.lib.live.monitor import ClusterMonitor
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


@pytest.fixture(scope="module")
def shared():
    with Cluster(unsharded=True, cluster_settle_ms=200, cluster_write_acks_timeout_ms=30_000) as started:
        yield started


@pytest.fixture
def cluster(shared):
    yield shared
    shared.reset()
    assert "recreate" not in shared.event_log.text()


def test_unsharded_implies_one_managed_shard():
    for options in (Options(unsharded=True, primaries=1), Options(directives={"cluster_unsharded": True})):
        assert (options.unsharded, options.managed, options.shards) == (True, True, 1)


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"primaries": 4}, "primaries must be 1"),
        ({"cluster_unsharded": False}, "unsharded contradicts"),
        ({"standalone_port": 6379}, "standalone-port cannot be set"),
        ({"sentinel_tls_port": 26379}, "sentinel-tls-port cannot be set"),
        ({"cluster_seeds": "a:1"}, "cluster-seeds cannot be set"),
    ],
)
def test_options_that_contradict_unsharded_are_refused(changes, message):
    with pytest.raises(ValueError, match=message):
        Cluster(unsharded=True, **changes)


def test_plain_and_sentinel_clients_reach_the_primary_through_every_node(cluster):
    assert len(cluster.nodes) == len(cluster.voters()) == 3
    assert [cluster.client(node, db=3).incr("count") for node in cluster.nodes] == [1, 2, 3]
    for address in cluster.sentinels:
        sentinel = Sentinel([address])
        with sentinel.sentinels[0]:
            assert sentinel.discover_master("mymaster") == ("127.0.0.1", cluster.primary().standalone_port)
    cluster.reset()
    assert cluster.client(db=3).dbsize() == 0


def test_the_url_outlives_the_primary(cluster):
    url, old = cluster.url, cluster.primary()
    cluster.client().mset({"a": 1, "b": 2})
    with cluster.writes() as writes:
        old.kill()
        cluster.wait_failover()
    assert not writes.lost
    assert cluster.primary() is not old
    with redis.Redis.from_url(url) as client:
        assert client.mget("a", "b") == [b"1", b"2"]


def test_the_majority_of_a_partition_is_that_of_the_voters(cluster):
    old = cluster.primary()
    cluster.partition([old])
    cluster.wait_failover()
    cluster.wait_ok()
    assert cluster.replaced() == [old]
    assert cluster.client().set("a", 1)


@pytest.mark.starling(unsharded=True, tls=True, password="two words", spares=1)
def test_the_marker_asks_for_one_with_tls_a_password_and_a_spare(fresh_starling_cluster):
    cluster = fresh_starling_cluster
    (spare,) = cluster.autopilot.spares()
    assert cluster.url.startswith("rediss://:two%20words@")
    assert cluster.client(spare).mset({"a": 1, "b": 2})
    assert cluster.cluster_client().get("b") == b"2"
    assert cluster.client().config_set("requirepass", "changed")
    assert cluster.url.startswith("rediss://:changed@")
    spare.restart()
    added = cluster.add_node()
    cluster.wait_ok()
    assert cluster.client(added).get("a") == b"1"


def test_it_grows_in_place_and_is_reset_to_one_shard():
    with Cluster(unsharded=True, replicas=1, write_acks="auto", spares=4, cluster_settle_ms=200) as cluster:
        cluster.client().mset({"a": 1, "b": 2})
        cluster.client(db=1).set("a", 3)
        with cluster.writes(0.01) as writes:
            cluster.grow(3, spread=1)
        assert not writes.lost
        assert (len(cluster.primaries()), str(cluster.spread)) == (3, "1")
        assert cluster.primary_of("a") is cluster.primary_of("b") is not cluster.primary_of("a", db=1)

        monitor = ClusterMonitor(cluster.entry().admin.address, partial(Client, access=cluster.access))
        with ExitStack() as stack:
            stack.callback(monitor.stop)
            until("the first poll", lambda: monitor.reference_node.fields)
            found = inspect_slot(monitor, "a")["key"]
            assert (found.get("types"), found.get("whole")) == ([(1, "string")], [(0, "string")]), found
            assert Tables().to_json(monitor) is None
        assert ("spread databases", "1") in summarize(cluster.autopilot.status(), [], {}).facts

        cluster.primary_of("a", db=1).kill()
        cluster.wait_failover()
        assert (cluster.client().mget("a", "b"), cluster.client(db=1).get("a")) == ([b"1", b"2"], b"3")
        cluster.reset()
        assert (len(cluster.primaries()), str(cluster.spread)) == (1, "none")


def test_the_tools_explain_a_standalone_port_and_back_up_through_it(cluster, tmp_path, capsys):
    (replica, *_), primary = cluster.replicas_of("a"), cluster.primary()
    where = f"127.0.0.1:{replica.standalone_port}"
    for subcommand in (["status"], ["check"], ["dashboard", "--port", "0"]):
        assert main([*subcommand, where]) == 1
        assert f"use a node's `port`, such as {primary.port}" in capsys.readouterr().err
    client = cluster.client(db=3)
    client.mset({"a": 1, "b": 2})
    assert main(["backup", where, str(tmp_path / "backup")]) == 0
    assert "warning" not in "".join(capsys.readouterr())
    client.flushall()
    assert main(["restore", where, str(tmp_path / "backup"), "--yes"]) == 0
    assert client.mget("a", "b") == [b"1", b"2"]


def test_the_live_views_show_the_voters_and_offer_no_slot_moves(cluster):
    facts = dict(summarize(cluster.autopilot.status(), [], {}).facts)
    assert facts["shape"].startswith("1 shard with 2 replicas")
    assert facts["voters"] == "3 of 3 reachable, 2 needed"
    offered = {action["name"] for action in ClusterPlay(cluster, []).describe()["actions"]}
    assert offered & {"kill", "move-slots", "rebalance"} == {"kill"}
    with pytest.raises(ValueError, match="unsharded cluster keeps them all"):
        cluster.move_slots(1, *cluster.nodes[:2])
