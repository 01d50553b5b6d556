"""Tests for backups, restores and other transfers of keys with an unsharded cluster of real processes."""

from contextlib import closing, suppress

import pytest
import redis

from starling.testing import Cluster
from starling.tools.lib.errors import AdminError
from tests.support.waiting import until
from tests.tools.backup.helpers import LIBRARY, assert_equal, at, commands, connect, contents, field

DATABASES = (0, 3, 15)


@pytest.fixture
def nodes():
    """The three nodes, by port."""
    options = {"cluster_settle_ms": 300, "cluster_write_acks_timeout_ms": 30_000}
    with Cluster(unsharded=True, node_timeout_ms=15_000, **options) as cluster:
        yield {node.port: node for node in cluster.nodes}
        assert not any("Unhandled error in" in log.read_text() for log in cluster.folder.glob("*/node.log"))


def primary(ports):
    def accepts_writes(port):
        with suppress(AdminError), closing(connect(port)) as client:
            return client.call("DEL", "no", "keys") == 0

    return until("a primary", lambda: next(filter(accepts_writes, ports), None), pause_s=0.1)


def assert_same_databases(port, other_port):
    for database in DATABASES:
        found = contents(port, database=database)
        assert len(found) >= 60
        assert_equal(found, contents(other_port, database=database))


@pytest.mark.slow
def test_all_databases_go_in_and_out_and_survive_a_failover(nodes, server, starling, tmp_path):
    source = server("--protected-mode", "no")  # The nodes connect from other loopback addresses.
    source.call("FUNCTION", "LOAD", LIBRARY)
    for database in DATABASES:
        source.call("SELECT", database)
        source.call_all([each for _, made in commands(60 + database) for each in made])
    source.call("RPUSH", "large", *[b"%d" % number * 20_000 for number in range(60)])
    source.call("SAVE")
    first = primary(nodes)
    replicas = [port for port in nodes if port != first]
    starling("status", at(first), "--wait")
    starling("restore", at(replicas[0]), source.folder / "dump.rdb", "--yes")
    assert "Backed up 199 keys" in starling("backup", at(replicas[0]), tmp_path / "backup")
    for subcommand in (["rebalance", "--dry-run"], ["reshard", "--to", at(first), "--slots", 1]):
        assert "--spread DATABASES" in starling(*subcommand, at(first), code=1)

    nodes[first].kill()
    second = primary(replicas)
    assert_same_databases(second, source.port)
    with redis.RedisCluster("127.0.0.1", second) as client:
        assert client.set("from a cluster client", 1)
        assert client.delete("from a cluster client") == 1

    with closing(connect(second)) as client:
        client.call("FLUSHALL")
        client.call("FUNCTION", "FLUSH")
        starling("restore", at(second), tmp_path / "backup", "--yes")
        assert_same_databases(second, source.port)
        assert client.call("FCALL", "hello", 0) == b"hello"

        source.call("FLUSHALL")
        source.call("ACL", "SETUSER", "default", "-restore-asking")
        client.call("SELECT", 3)
        client.call("MIGRATE", "127.0.0.1", source.port, "", 5, 30_000, "KEYS", "key:7", "key:27")
        assert {*contents(source.port, database=5)} == {b"key:7", b"key:27"}
        assert client.call("EXISTS", "key:7", "key:27") == 0

        client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1)
    for port in replicas:
        with closing(connect(port)) as client:
            until("the eviction of all keys", lambda: "keys=" not in client.text("INFO", "keyspace"))
            assert not field(client, "replication", "slave_apply_errors")
