"""Tests for who can reach a shard's keys through a tunnel."""

import hmac

import pytest

from starling.protocol.gossip.envelope import RELAY_LINK
from tests.cluster.node.standalone.routing.cluster import Routed, ask
from tests.cluster.node.standalone.test_port import BUS, Client

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster():
    return Routed()


def test_a_node_without_the_port_does_not_accept_an_empty_relay_key():
    cluster = Routed(standalone_port="0")
    stranger = Client(cluster, cluster.shards[0], BUS)
    stranger.link.write(RELAY_LINK)
    cluster.until(lambda: stranger.data, 1000)
    stranger.link.write(hmac.digest(b"", b"starling relay " + stranger.data, "sha256"))
    cluster.until(lambda: stranger.is_closed, 1000)


def test_an_owner_refuses_a_user_that_only_it_has_disabled(cluster):
    (entry, owner, _), key, client = cluster.shards, cluster.shard_keys()[1], cluster.plain()
    for host, state in ((entry, "on"), (owner, "off")):
        assert host.call("ACL", "SETUSER", "local", state, "nopass", "~*", "+@all") == b"OK"
    assert b"disabled" in ask(client, "AUTH local any", f"SET {key} 1")[1]
    # As in Redis, a login outlasts the disabling of its user.
    entry.call("ACL", "SETUSER", "local", "off")
    assert client.call("EXISTS", key) == 0


@pytest.mark.parametrize("filters", [(), ("SKIPME", "yes", "TYPE", "normal")])
def test_client_kill_user_covers_all_entry_nodes(cluster, filters):
    bystander = cluster.plain()
    assert ask(bystander, "ACL SETUSER app on >pw ~* +@all") == [b"OK"]
    caller, *others = clients = [cluster.plain(host) for host in cluster.hosts * 2]
    for client in clients:
        assert ask(client, "AUTH app pw", "EXISTS a b c") == [b"OK", 0]
    assert caller.call("CLIENT", "KILL", *filters, "USER", "app") == 5
    cluster.until(lambda: all(each.is_closed for each in others), 1000)
    assert [each.call("EXISTS", "a", "b", "c") for each in (caller, bystander)] == [0, 0]
    assert caller.call("CLIENT", "KILL", "USER", "none") == b"ERR No such user 'none'"
    caller.call("QUIT")


def test_owners_spare_a_client_with_no_evict(cluster):
    ask(cluster.plain(), "CLIENT SETNAME kept", "CLIENT NO-EVICT ON", "EXISTS a b c")
    assert all(b"name=kept" in host.call("CLIENT", "LIST", "FLAGS", "e") for host in cluster.shards)
