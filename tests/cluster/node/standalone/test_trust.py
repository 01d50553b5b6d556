"""Tests that a tunnel brings in new clients only while the primary trusts its relay."""

import hmac

import pytest

from starling.protocol.gossip.envelope import RELAY_LINK
from tests.cluster.node.simulated import config_set
from tests.cluster.node.standalone.clients import BUS, Client, connect_everywhere, unsharded

pytestmark = pytest.mark.slow

OLD, NEW = "old" * 6, "new" * 6


def revoke(how, host, relay):
    if how == "removal":
        assert host.call("CLUSTER", "FORGET", relay.node.core.me.node_id) == b"OK"
    else:
        assert host.call("CONFIG", "SET", "cluster-secret", NEW) == b"OK"


@pytest.mark.parametrize(("how", "secret"), [("secret", OLD), ("secret", ""), ("removal", OLD)])
def test_a_revoked_relay_brings_in_no_new_clients(how, secret):
    cluster = unsharded(4, **{"cluster_secret": secret} if secret else {})
    relay, other = cluster.hosts[-1], cluster.replica  # The relay is a spare, which can be forgotten.
    established = connect_everywhere(cluster)[cluster.hosts.index(other)]
    old_key = other.node.core.settings.relay_key
    cluster.run(1000)
    for host in cluster.hosts[:-1]:
        revoke(how, host, relay)
    assert Client(cluster, relay).call("PING").startswith(b"MASTERDOWN")
    assert established.call("PING") == Client(cluster, other).call("PING") == b"PONG"

    other.call("CLUSTER", "FAILOVER")
    cluster.until(lambda: cluster.owner() is other and established.is_closed, 5000)
    tunnel = Client(cluster, other, BUS)
    tunnel.link.write(RELAY_LINK)
    cluster.until(lambda: tunnel.data, 100)
    tunnel.link.write(hmac.digest(old_key, b"starling relay " + tunnel.data, "sha256"))
    cluster.until(lambda: tunnel.is_closed, 100)


def test_an_orderly_rotation_disturbs_no_client_and_leaves_no_tunnel_behind():
    cluster = unsharded(cluster_secret=OLD, standalone_wait_ms="500")
    clients = connect_everywhere(cluster)
    for secrets in (f"{OLD} {NEW}", f"{NEW} {OLD}", NEW):
        for host in cluster.hosts:
            assert host.call("CONFIG", "SET", "cluster-secret", secrets) == b"OK"
            clients += connect_everywhere(cluster)
    cluster.run(12_000)
    for count, client in enumerate(clients, 1):
        assert client.call("INCR", "n") == count
        client.link.close()
    cluster.until(lambda: len(cluster.primary.node.cluster.standalone._incoming) == 2, 3000)


def test_clients_wait_while_the_nodes_get_their_first_secret():
    cluster = unsharded()
    established = connect_everywhere(cluster)
    cluster.primary.call("CONFIG", "SET", "cluster-secret", NEW)
    client = Client(cluster, cluster.replica).send("PING")
    cluster.run(1000)
    config_set(cluster.replicas, "cluster-secret", NEW)
    assert {client.reply(), *(each.call("PING") for each in established)} == {b"PONG"}


def test_a_new_password_applies_in_an_open_tunnel():
    cluster = unsharded()
    assert Client(cluster, cluster.replica).call("CONFIG", "SET", "requirepass", "p") == b"OK"
    assert Client(cluster, cluster.replica).call("PING").startswith(b"NOAUTH")
