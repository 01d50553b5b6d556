"""Tests that redis-py keeps through one address what it had on one shard, while real processes grow."""

import json

import pytest
import redis
from redis.cache import CacheConfig
from redis.sentinel import Sentinel

from starling.testing import Cluster
from starling.tools.cli import main
from tests.apps.sentinels import HOST, NAME
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("whole-redis"), pytest.mark.timeout(600)]

KEYS = [f"key{number}" for number in range(20)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Two shards that have grown from one. Database 1 is spread."""
    folder, timing = tmp_path_factory.mktemp("whole"), {"node_timeout_ms": 8000, "cluster_settle_ms": 300}
    with Cluster(folder, unsharded=True, replicas=1, write_acks="auto", spares=2, **timing) as cluster:
        reader = replica_client(cluster, db=1)
        connect(cluster.nodes[0], db=1).mset(dict.fromkeys(KEYS, 0))
        until("the replica", lambda: reader.dbsize() == len(KEYS), 60, despite=redis.RedisError)
        cluster.grow(2, spread=1)
        assert reader.mget(KEYS) == [b"0"] * len(KEYS)
        assert len({cluster.primary_of(key, db=1) for key in KEYS}) == 2
        connect(cluster.nodes[0]).config_set("notify-keyspace-events", "E$")
        yield cluster
    assert not [log for log in cluster.folder.glob("*/node.log") if "Unhandled error" in log.read_text()]


def connect(node, **options):
    return redis.Redis(HOST, node.standalone_port, socket_timeout=60, **options)


def sentinel(cluster):
    return Sentinel([(HOST, node.sentinel_port) for node in cluster.nodes], socket_timeout=60)


def replica_client(cluster, **options):
    return sentinel(cluster).slave_for(NAME, **options)


def test_events_and_counts_cover_all_shards(cluster):
    writer, listeners = connect(cluster.nodes[0], db=1), [connect(node).pubsub() for node in cluster.nodes]
    for listener in listeners:
        listener.subscribe("__keyevent@1__:set", "news")
        assert [listener.get_message(timeout=60)["type"] for _ in range(2)] == ["subscribe"] * 2
    for key in KEYS:
        writer.set(key, 1)
    for listener in listeners:
        assert sorted(listener.get_message(timeout=60)["data"].decode() for _ in KEYS) == sorted(KEYS)
    assert writer.publish("news", "end") == len(listeners)
    for listener in listeners:
        assert listener.get_message(timeout=60)["data"] == b"end"
        listener.close()
    assert writer.info("keyspace")["db1"]["keys"] == len(KEYS)


def test_hot_covers_all_shards_and_finds_whole_databases_at_home(cluster, capsys):
    connect(cluster.nodes[0]).mset(dict.fromkeys(KEYS, "x" * 1000))
    home = cluster.primary_of("any", db=0)
    for node in cluster.nodes:
        assert main(["hot", f"{HOST}:{node.standalone_port}", "--json", "--seconds=0.05", "--count=50"]) == 0
        report = json.loads(capsys.readouterr().out)
        assert report["total_keys"] == 2 * len(KEYS)
        keys = [each for each in report["large_keys"] if each["database"] == 0]
        whole = {(each["slot"], each["node"].rpartition(":")[2]) for each in keys}
        assert whole == {(0, str(home.port))}


def test_sentinel_clients_and_caches_follow_a_failover_of_the_home_shard(cluster):
    monitor, old = sentinel(cluster), cluster.primary_of("any", db=0)
    writer, reader = monitor.master_for(NAME, db=1), monitor.slave_for(NAME)
    cached = connect(old, db=1, protocol=3, cache_config=CacheConfig())
    assert monitor.discover_master(NAME) == (HOST, old.standalone_port)
    assert len(monitor.discover_slaves(NAME)) == 1

    def write_and_read(value):
        for key in KEYS:
            writer.set(key, value)
        until("the new values", lambda: [cached.get(key) for key in KEYS] == [value] * len(KEYS), 60)

    write_and_read(b"before")
    assert cached.get_cache().size == len(KEYS)
    write_and_read(b"again")
    monitor.master_for(NAME).mset({"a": 1, "b": 2})
    until("the replica", lambda: reader.mget("a", "b") == [b"1", b"2"], 60)
    assert reader.role()[0] == b"slave"
    assert reader.info("commandstats")["cmdstat_mget"]["calls"] > 0
    with pytest.raises(redis.ReadOnlyError):
        reader.set("a", 2)

    port = redis.Redis(
        HOST, cluster.primary_of(next(filter(is_elsewhere(cluster), KEYS)), db=1).sentinel_port
    )
    events = port.pubsub()
    events.subscribe("+switch-master")
    events.get_message(timeout=60)
    port.sentinel_failover(NAME)
    assert events.get_message(timeout=60)["data"].split()[2] == b"%d" % old.standalone_port
    until("the new primary", lambda: monitor.discover_master(NAME)[1] != old.standalone_port, 60)
    write_and_read(b"after")


def is_elsewhere(cluster):
    return lambda key: cluster.primary_of(key, db=1) is not cluster.primary_of(key, db=0)
