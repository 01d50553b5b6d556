"""Tests that stock redis-py follows slot migrations by the server's pushes, where they are turned on."""

import pytest

from starling.protocol.keyslot import key_slot
from starling.testing import Cluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps")]

KEY, OTHER_KEY = "foo", "bar"


@pytest.fixture(scope="module")
def cluster():
    directives = {"cluster-maintenance-notifications": True}
    with Cluster(replicas=0, write_acks=0, node_timeout_ms=3000, directives=directives) as running:
        yield running


def port_for(client, key):
    return client.get_node_from_key(key).port


def idle_timeout_s(client, key):
    """Reads pending pushes on the connection that serves a key, and returns that connection's timeout."""
    node = client.get_node_from_key(key).redis_connection
    node.ping()
    connection = node.connection_pool.get_connection()
    try:
        return connection._sock.gettimeout()
    finally:
        node.connection_pool.release(connection)


def test_a_migration_is_followed_without_a_redirect(cluster):
    client, source, target = (
        cluster.client(protocol=3),
        cluster.primary_of(KEY),
        cluster.primary_of(OTHER_KEY),
    )
    client.mset_nonatomic({KEY: "1", OTHER_KEY: "2"})
    source.admin.call("CONFIG", "RESETSTAT")
    target.admin.call("CLUSTER", "MIGRATION", "IMPORT", key_slot(KEY.encode()), key_slot(KEY.encode()))
    cluster_slots_agree(cluster, KEY, target)
    until(
        "the client to use the target",
        lambda: client.get(OTHER_KEY) == b"2" and port_for(client, KEY) == target.port,
    )
    assert client.get(KEY) == b"1"
    assert "MOVED" not in source.admin.text("INFO", "errorstats")


def cluster_slots_agree(cluster, key, owner):
    """Waits until all nodes name the owner, because the client may reload its slot map from any of them."""
    slot = key_slot(key.encode())

    def named_by(node):
        return [row[2][1] for row in node.admin.call("CLUSTER", "SLOTS") if row[0] <= slot <= row[1]]

    until(
        "all nodes to name the owner", lambda: all(named_by(node) == [owner.port] for node in cluster.nodes)
    )


def test_timeouts_are_relaxed_during_a_migration_and_restored_when_it_is_cancelled(cluster):
    key = "slow"
    client, source = cluster.client(protocol=3, socket_timeout=7), cluster.primary_of(key)
    target = next(node for node in cluster.primaries() if node is not source)
    client.mset({f"{{{key}}}{number}": "v" * 1000 for number in range(3000)})
    source.admin.call("CONFIG", "SET", "cluster-slot-migration-max-bandwidth", "10kb")
    target.admin.call("CLUSTER", "MIGRATION", "IMPORT", key_slot(key.encode()), key_slot(key.encode()))
    until("the timeout to be relaxed", lambda: idle_timeout_s(client, key) > 7)
    assert source.admin.call("CLUSTER", "MIGRATION", "CANCEL", "ALL") == 1
    until("the timeout to be restored", lambda: idle_timeout_s(client, key) == 7)
    source.admin.call("CONFIG", "SET", "cluster-slot-migration-max-bandwidth", "0")
