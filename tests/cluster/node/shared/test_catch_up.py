"""Tests for the clients of a node that may have missed shared changes."""

import pytest

from starling.cluster.node.monitoring.readiness import why_not_ready
from tests.cluster.node.shared.cluster import miss

pytestmark = pytest.mark.slow


def add_host(cluster):
    """Starts a node that can join, but asks its own clients for no password."""
    cluster.changed["masterauth"] = "pw"
    return cluster.add_host()


@pytest.mark.parametrize("is_first_change", [False, True])
def test_a_restarted_node_never_accepts_a_deleted_user(cluster, is_first_change):
    cluster.use_acl_file(b"user app on >pw +@read\n")
    if not is_first_change:
        cluster.share("CONFIG", "SET", "hz", 20)
    miss(cluster, "ACL", "DELUSER", "app")
    cluster.isolate(cluster.replica)
    cluster.replica.start()
    client = cluster.direct(cluster.replica).send("AUTH", "app", "pw")
    cluster.run(100)
    cluster.network.heal()
    assert client.reply().startswith(b"WRONGPASS")


def test_without_a_majority_only_administrators_are_served(cluster):
    cluster.share("ACL", "SETUSER", "app", "on", ">pw", "+@all", "-@dangerous")
    miss(cluster, "CONFIG", "SET", "requirepass", "pw")
    cluster.isolate(cluster.replica)
    cluster.replica.start()
    client = cluster.direct(cluster.replica)
    assert why_not_ready(cluster.replica.node.server)
    for request in (
        "KEYS *",
        "SUBSCRIBE a",
        "SYNC",
        "AUTH app pw",
        "HELLO 2 AUTH app pw",
        "CLUSTER SHARED ACL SETUSER a",
    ):
        assert client.call(*request.split()).startswith(b"CLUSTERDOWN")
    assert client.call("CONFIG", "SET", "hz", 20) == b"OK"
    cluster.network.heal()
    cluster.settle()
    assert client.call("KEYS", "*").startswith(b"NOAUTH")


def test_connections_from_before_a_node_joined_need_the_password(cluster):
    established = cluster.standalone()
    cluster.share("CONFIG", "SET", "requirepass", "pw")
    host = add_host(cluster)
    cluster.isolate(host)
    client, subscriber = cluster.direct(host), cluster.direct(host)
    assert subscriber.call("SUBSCRIBE", "a") == [b"subscribe", b"a", 1]
    cluster.network.heal()
    cluster.settle()
    assert client.call("ACL", "LIST").startswith(b"NOAUTH")
    assert subscriber.is_closed
    assert established.call("PING") == b"PONG"


def test_the_first_requests_to_a_new_node_wait_until_it_has_joined(cluster):
    cluster.share("CONFIG", "SET", "requirepass", "pw")
    assert add_host(cluster).call("ACL", "SETUSER", "intruder", "on").startswith(b"NOAUTH")


@pytest.mark.parametrize("is_new", [False, True])
def test_a_node_that_cannot_fetch_the_password_keeps_refusing_clients(cluster, is_new):
    cluster.share("CONFIG", "SET", "requirepass", "pw")
    if is_new:
        host = add_host(cluster)
        host.node.core.shared.transfer.receive_chunk = lambda _chunk: None
    else:
        host = cluster.replica
        cluster.isolate(host)
        host.disk.contents["nodes.conf.shared"] = b"damaged"
        cluster.restart(host)
    cluster.run(7000)
    for request in ("KEYS *", "SYNC", "PSYNC ? -1", "MONITOR", "ACL SETUSER a", "CONFIG GET masterauth"):
        assert host.call(*request.split()).startswith(b"CLUSTERDOWN")
    assert host.call("CLUSTER", "SAVECONFIG") == b"OK"


def test_nodes_that_have_lost_the_shared_state_still_load_their_aof(cluster):
    cluster.share("CONFIG", "SET", "appendonly", "yes", "appendfsync", "always")
    cluster.run(1000)
    cluster.write()
    for host in cluster.hosts:
        host.crash()
        del host.disk.contents["nodes.conf.shared"]
    cluster.restart(*cluster.hosts)
    cluster.assert_nothing_lost()


def test_a_node_that_must_join_again_accepts_no_deleted_user(cluster):
    cluster.share("ACL", "SETUSER", "app", "on", ">pw", "+@all", "-@dangerous")
    miss(cluster, "ACL", "DELUSER", "app")
    cluster.isolate(cluster.replica)
    cluster.replica.start()
    client = cluster.direct(cluster.replica)
    assert client.call("CLUSTER", "RESET", "HARD") == b"OK"
    assert client.call("AUTH", "app", "pw").startswith(b"CLUSTERDOWN")
    assert client.call("CONFIG", "SET", "hz", 20) == b"OK"
