"""Tests for who can reach a shard's keys through a tunnel."""

import pytest

from tests.cluster.node.simulated import restart
from tests.cluster.node.standalone.clients import Client
from tests.cluster.node.standalone.routing.cluster import Routed, ask

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster():
    return Routed()


def test_only_one_founder_needs_the_port():
    class OnePort(Routed):
        def new_node(self, host):
            if host.host != "10.0.0.1":
                host.settings["standalone_port"] = "0"
            return super().new_node(host)

    assert OnePort().plain().call("EXISTS", "a", "b", "c") == 0


def test_an_entry_node_without_a_password_gives_no_access_to_an_owner_with_one():
    cluster = Routed()
    cluster.shards[1].node.server.users.require_password("theirs")  # As its own files would.
    cluster.shards[1].node.server.acl_changed()
    (reply,) = ask(cluster.plain(), f"INCR {cluster.shard_keys()[1]}")
    assert b"needs a password on the key's node" in reply


def test_new_passwords_disturb_no_client():
    cluster = Routed()
    clients = [cluster.plain()]
    for password in ("one", "two"):
        assert clients[0].call("CONFIG", "SET", "requirepass", password) == b"OK"
        for host in cluster.hosts * 2:
            clients.append(cluster.plain(host))
            assert clients[-1].call("AUTH", password) == b"OK"
            assert {each.call("EXISTS", "a", "b", "c") for each in clients} == {0}
            cluster.run(300)
    restart(cluster.shards[1], requirepass="three")
    assert ask(cluster.plain(), "AUTH two", "EXISTS a b c") == [b"OK", 0]


def test_a_removed_member_loses_its_streams():
    cluster = Routed(4)
    (spare,) = set(cluster.hosts) - set(cluster.shards)
    owner, key = cluster.shards[1], cluster.shard_keys()[1]
    removed, kept = (cluster.plain(host).send("BLPOP", key, 0) for host in (spare, cluster.shards[0]))
    cluster.until(lambda: len(owner.node.server.waiters) == 2, 1000)
    assert owner.call("CLUSTER", "FORGET", spare.node_id) == b"OK"
    cluster.until(lambda: len(owner.node.server.waiters) == 1, 2000)
    owner.call("RPUSH", key, "x")
    assert kept.reply() == [key.encode(), b"x"]
    assert (removed.reply(), removed.is_closed) == (None, True)


def test_an_owner_refuses_a_user_that_only_it_has_disabled(cluster):
    (entry, owner, _), key, client = cluster.shards, cluster.shard_keys()[1], cluster.plain()
    for host, state in ((entry, "on"), (owner, "off")):
        host.node.server.users.define(b"local", f"{state} nopass ~* +@all".encode())
    assert b"disabled" in ask(client, "AUTH local any", f"SET {key} 1")[1]
    # As in Redis, a login outlasts the disabling of its user.
    entry.node.server.users.set(b"local", [b"off"])
    entry.node.server.acl_changed()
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


def test_a_write_that_needs_an_operator_gets_a_code_that_phpredis_raises():
    cluster = Routed()
    entry = cluster.shards[0]
    entry.world.listen(entry.host, 6380, lambda: entry.node.cluster.standalone.accept(by_tls=True))
    reply = Client(cluster, entry, 6380).call("SET", cluster.shard_keys()[1], 1)
    assert reply == b"NOROUTE A TLS client cannot be routed, because tls-cluster is off"
