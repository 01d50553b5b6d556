"""Tests which replicas a primary refuses because of their release."""

import pytest

from tests.cluster.node.replication.pairs import caught_up, start_replica
from tests.cluster.node.simulated import is_error, logged, standalone

RELEASE_1_3 = "listening-port 1 capa field-ends capa features:6291456"


def introduced(cluster, host, options):
    client = cluster.client(host.host)
    assert client.call("REPLCONF", *options.split()) == b"OK"
    return client


@pytest.mark.parametrize(
    "options",
    [RELEASE_1_3, "listening-port 1 capa field-ends", f"listening-port 1 cluster-node-id {'a' * 40}"],
)
def test_a_replica_that_cannot_load_all_data_is_told_what_to_do(options):
    cluster, (primary,) = standalone(1)
    primary.call("SET", "k", "v")
    reply = introduced(cluster, primary, options).call("PSYNC", "?", "-1")
    assert is_error(reply, b"NOMASTERLINK") and b"to 2.0 first" in reply
    assert logged(primary, "to 2.0 first") == 1
    assert not primary.node.server.primary_side.replicas
    assert primary.call("GET", "k") == b"v"


@pytest.mark.parametrize(
    "options",
    [
        pytest.param("listening-port 1 capa field-ends capa features:132120576", id="release 2.0"),
        pytest.param("listening-port 1 capa psync2", id="Redis"),
        pytest.param("listening-port 1 capa psync2 version 9.0.0", id="Valkey"),
        pytest.param("capa field-ends", id="tool"),
    ],
)
def test_other_replicas_are_synced(options):
    cluster, (primary,) = standalone(1)
    client = introduced(cluster, primary, options)
    client.send("PSYNC", "?", "-1")
    cluster.until(lambda: primary.node.server.primary_side.replicas, 1000)


def test_a_refused_primary_cannot_promote_its_replica():
    cluster, (primary, replica) = standalone(2)
    start_replica(cluster, replica, primary)
    cluster.until(lambda: caught_up(primary, replica), 5000)
    replication = replica.node.replication
    request = "PSYNC", replication.id, str(replication.offset + 1), "FAILOVER"
    assert b"to 2.0 first" in introduced(cluster, replica, RELEASE_1_3).call(*request)
    assert replica.call("ROLE")[0] == b"slave"
