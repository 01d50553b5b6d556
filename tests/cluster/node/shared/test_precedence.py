"""Tests for the order of local, edited, shared and configured values."""

import pytest

from starling.tools.lib.client.connection import as_dict
from tests.cluster.node.shared.cluster import differences, user

GB = {count: str(count << 30) for count in range(1, 5)}


def shared(cluster, name):
    return cluster.owner().node.core.shared.content.get(0, name.encode()).value.decode()


@pytest.mark.slow
def test_a_shared_value_overrides_an_older_flag_and_says_so(cluster):
    cluster.share("CONFIG", "SET", "maxmemory", "2gb")
    cluster.restart_with(*cluster.hosts)
    cluster.restart_with(*cluster.hosts, wipes=True)
    cluster.run(3000)
    assert cluster.values("maxmemory") == [GB[2]] * 3
    (difference,) = as_dict(cluster.share("STATUS"))[b"differences"]
    assert difference[1::2] == [b"directive", b"maxmemory", b"overridden", GB[1].encode()]
    assert any("'maxmemory'" in line and "overridden" in line for line in cluster.replica.world.lines)
    cluster.share("CONFIG", "UNSET", "maxmemory")
    assert cluster.values("maxmemory") == [GB[1]] * 3


def test_a_local_change_lasts_until_the_value_is_shared_again(nodes):
    nodes.share("CONFIG", "SET", "timeout", 70)
    nodes.replica.call("CONFIG", "SET", "timeout", "80")
    nodes.share("CONFIG", "SET", "hz", 20)
    assert differences(nodes.replica) == {"timeout": "local"}
    nodes.share("CONFIG", "SET", "timeout", 70)
    assert nodes.values("timeout") == ["70"] * 3


def test_an_edit_wins_on_its_node_until_the_value_is_shared_again(nodes):
    nodes.share("CONFIG", "SET", "maxmemory", "2gb")
    nodes.restart_with(nodes.replica, nodes.replica, maxmemory="3gb")
    nodes.run(3000)
    assert sorted(nodes.values("maxmemory")) == [GB[2], GB[2], GB[3]]
    assert differences(nodes.replica) == {"maxmemory": "edited"}
    nodes.share("CONFIG", "SET", "maxmemory", "4gb")
    nodes.restart_with(nodes.replica)
    assert nodes.values("maxmemory") == [GB[4]] * 3


@pytest.mark.parametrize("wipes", [False, True])
def test_an_edit_on_all_members_becomes_the_shared_value(sharing, wipes):
    cluster = sharing(maxmemory="1gb", cluster_secret="s" * 16)
    cluster.share("CONFIG", "SET", "maxmemory", "2gb", "requirepass", "old")
    cluster.restart_with(*cluster.hosts, wipes=wipes, maxmemory="3gb", requirepass="new")
    cluster.until(lambda: not any(map(differences, cluster.hosts)), 20_000)
    assert (shared(cluster, "maxmemory"), shared(cluster, "requirepass")) == (GB[3], "new")
    assert all(user(host, "default").accepts_password(b"new") for host in cluster.hosts)


def test_a_rewritten_file_is_no_edit(nodes):
    nodes.share("CONFIG", "SET", "maxmemory", "2gb")
    nodes.replica.node.engine_host.config_path = "redis.conf"
    assert nodes.replica.call("CONFIG", "REWRITE") == b"OK"
    assert f"maxmemory {GB[2]}".encode() in nodes.replica.disk.contents["redis.conf"]
    nodes.share("CONFIG", "SET", "maxmemory", "3gb")
    nodes.restart_with(nodes.replica, maxmemory="2gb")
    assert nodes.values("maxmemory") == [GB[3]] * 3


def test_an_acl_file_changes_only_edited_users_and_revives_none(nodes):
    nodes.use_acl_file(b"user gone on\nuser same on\nuser edited on\n")
    for request in ("DELUSER gone", "SETUSER same off", "SETUSER edited off", "SETUSER added"):
        nodes.share("ACL", *request.split())
    host = nodes.replica
    host.disk.contents["users.acl"] = b"user gone on +get\nuser same on\nuser edited on +get\n"
    for load in (lambda: host.call("ACL", "LOAD"), lambda: nodes.restart_with(host)):
        load()
        assert host.call("ACL", "USERS") == [b"added", b"default", b"edited", b"same"]
        assert user(host, "edited").selectors[0].permits("get")
        assert not user(host, "edited").enabled and not user(host, "same").enabled


def test_a_node_that_restarts_with_the_new_password_still_accepts_the_old_one(sharing):
    cluster = sharing(requirepass="old", masterauth="old")
    client = cluster.standalone()
    client.call("AUTH", "old")
    assert client.call("ACL", "SETUSER", "default", ">new") == b"OK"
    cluster.restart_with(cluster.replica, requirepass="new")
    assert len(user(cluster.replica, "default").passwords) == 2


def test_a_new_user_on_one_node_ends_a_lockout(nodes):
    nodes.share("ACL", "SETUSER", "default", "off")
    assert nodes.primary.call("PING").startswith(b"NOAUTH")
    nodes.restart_with(nodes.replica, user="rescue on >pw +@all")
    client = nodes.direct(nodes.replica)
    client.call("AUTH", "rescue", "pw")
    assert client.call("CLUSTER", "SHARED", "ACL", "SETUSER", "default", "on") == b"OK"
    assert nodes.primary.call("PING") == b"PONG"


@pytest.mark.slow
@pytest.mark.parametrize("had_aof", [False, True])
def test_a_restart_before_the_first_aof_is_complete_loads_the_snapshot(cluster, had_aof):
    for value in ("yes", "no") * had_aof:
        cluster.share("CONFIG", "SET", "appendonly", value)
        cluster.run(1000)
    cluster.write()
    for host in cluster.hosts:
        host.call("SAVE")
        host.disk.rewrite_ms = 2000
    assert cluster.share("CONFIG", "SET", "appendonly", "yes", "appendfsync", "always") == b"OK"
    for _ in range(2):
        cluster.restart(*cluster.hosts)
        cluster.run(10_000)
        cluster.assert_nothing_lost()
        cluster.write()


@pytest.mark.parametrize("damage", [lambda _: b"", lambda data: data[:-9], lambda data: bytes(len(data))])
def test_a_torn_record_of_own_values_is_written_again(nodes, damage):
    nodes.share("CONFIG", "SET", "maxmemory", "2gb")
    whole = [bytes(host.disk.contents["nodes.conf.own"]) for host in nodes.hosts]
    for host, data in zip(nodes.hosts, whole, strict=True):
        host.disk.contents["nodes.conf.own"] = damage(data)
    nodes.restart_with(*nodes.hosts)
    nodes.run(3000)
    assert nodes.values("maxmemory") == [GB[2]] * 3
    nodes.restart_with(nodes.replica, maxmemory="3gb")
    assert differences(nodes.replica) == {"maxmemory": "edited"}
