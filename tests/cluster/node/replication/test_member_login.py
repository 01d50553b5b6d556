"""Tests that members replicate and move slots whatever happens to the operator's users and passwords."""

from __future__ import annotations

from contextlib import closing

import pytest

from starling.cluster.session.acl.member import MEMBER, renewed
from starling.tools.sim.nodes.cluster import SimHost
from tests.cluster.node.migration.moving import Moving
from tests.cluster.node.replication.shard import KEY, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import config_set
from tests.support.managed import id_of, stable_cluster

pytestmark = pytest.mark.slow

SECRETS = renewed(b"", b"first")


def test_a_login_outlasts_one_renewal_but_not_two(local):
    assert local.call("AUTH", MEMBER, "").startswith(b"WRONGPASS")
    second = renewed(SECRETS, b"second")
    third = renewed(second, b"third")
    local.server.users.member.set_secrets(second)
    assert [local.call("AUTH", MEMBER, each) for each in (SECRETS, second, third)] == [b"OK"] * 3
    local.server.users.member.set_secrets(third)
    for wrong in (SECRETS, b"", b":"):
        assert local.call("AUTH", MEMBER, wrong).startswith(b"WRONGPASS")


def test_the_user_is_not_listed_and_gains_nothing_from_a_user_of_its_name(local):
    local.server.users.member.set_secrets(SECRETS)
    assert local.call("ACL", "USERS") == [b"default"]
    assert local.call("ACL", "SETUSER", MEMBER, "on", ">other", "+@all", "~*") == b"OK"
    assert local.call("AUTH", MEMBER, SECRETS) == b"OK"
    local.server.acl_changed()
    assert local.call("GET", "k").startswith(b"NOPERM")


def test_a_peer_without_the_secrets_gets_masterauth():
    moving = Moving(replicas=1)
    moving.fill(5)
    source = moving.source
    for host in moving.cluster.hosts:
        assert host.call("ACL", "SETUSER", "repl", "on", ">secret", "+replconf", "+psync") == b"OK"
        assert host.call("CONFIG", "SET", "masteruser", "repl", "masterauth", "secret") == b"OK"
        if host is not source:
            host.node.server.users.member.set_secrets(SECRETS)
    assert source.call("CLIENT", "KILL", "TYPE", "replica") == 1
    assert source.call("ACL", "SETUSER", "default", "-replconf", "-psync") == b"OK"
    moving.until(lambda: source.node.server.primary_side.replicas)
    assert b" user=repl " in source.call("CLIENT", "LIST", "TYPE", "replica")
    moving.move()


def test_a_running_move_outlasts_the_permissions_that_started_it():
    moving = Moving()
    moving.start_slowly()
    assert moving.source.call("ACL", "SETUSER", "default", "-replconf") == b"OK"
    moving.speed_up()
    moving.complete()


ADMIN = ("admin", "on", ">pw", "+@all", "~*", "&*")
SHARED = ("CLUSTER", "SHARED")


def as_admin(cluster, host, *args):
    with closing(cluster.client(host.host)) as client:
        assert client.call("AUTH", "admin", "pw") == b"OK"
        return client.call(*args)


@pytest.mark.parametrize(
    "change",
    [
        ("CONFIG", "SET", "requirepass", "new"),
        ("ACL", "SETUSER", "default", "reset"),
        ("ACL", "DELUSER", "repl"),
        ("CONFIG", "SET", "masterauth", "wrong"),
    ],
    ids=" ".join,
)
def test_links_stay_up_and_are_made_again_after_the_first_shared_change(change):
    cluster = Unsharded()
    primary, replication = cluster.primary, cluster.primary.node.replication

    def call(*args):
        return as_admin(cluster, primary, *args)

    def reconnect():
        assert call("CLIENT", "KILL", "TYPE", "replica") == 2
        cluster.until(lambda: len(cluster.primary.node.server.primary_side.replicas) == 2, 5000)
        cluster.settle()

    for host in cluster.hosts:
        for rules in (ADMIN, ("repl", "on", ">old", "+replconf", "+psync")):
            assert host.call("ACL", "SETUSER", *rules) == b"OK"
    assert cluster.replica.call("CONFIG", "SET", "masteruser", "repl", "masterauth", "old") == b"OK"
    reconnect()
    links = list(cluster.primary.node.server.primary_side.replicas)
    assert call(*SHARED, *change) in (b"OK", 1)
    assert call("RPUSH", KEY, "a") == 1
    cluster.run(1100)
    assert cluster.primary.node.server.primary_side.replicas == links
    assert all(link.ack_offset >= replication.written_offset for link in links)
    reconnect()
    assert call("RPUSH", KEY, "b") == 2
    assert call("ACL", "LOG") == []


def as_default(cluster, host, *args):
    with closing(cluster.client(host.host)) as client:
        assert client.call("AUTH", "secret") == b"OK"
        return client.call(*args)


def test_with_only_requirepass_a_failed_primary_returns_as_a_replica():
    shard = Shard()
    shard.changed["requirepass"] = "secret"
    config_set(shard.hosts, "requirepass", "secret")
    shard.primary.crash()
    shard.until(lambda: shard.replica.node.core.me.owned, 30_000)
    shard.settle()
    assert as_default(shard, shard.replica, "RPUSH", KEY, "a") == 1
    shard.primary.start()
    shard.settle()
    assert shard.primary.node.core.me.is_replica
    assert shard.primary.node.server.stored_count() == 1


def test_with_only_requirepass_slots_move():
    moving = Moving()
    moving.fill(5)
    config_set(moving.cluster.hosts, "requirepass", "secret")
    as_default(moving.cluster, moving.target, "CLUSTER", "MIGRATION", "IMPORT", "0", "10")
    moving.until(lambda: moving.owners() == {id_of(moving.target)})
    assert moving.stored(moving.target) == 5


def test_with_only_requirepass_a_replica_syncs_from_a_primary_that_has_no_password_yet():
    shard = Shard()
    config_set([shard.replica], "requirepass", "secret")
    assert shard.primary.call("CLIENT", "KILL", "TYPE", "replica") == 1
    shard.write()
    shard.settle()
    assert shard.replica.node.server.stored_count() == 1


def login_for(local, password):
    """Returns what a member with this requirepass sends."""
    assert local.call("CONFIG", "SET", "requirepass", password) == b"OK"
    return local.server.users.member.request_for(local.server.options)


def test_the_login_from_requirepass_hides_the_password_and_gives_no_other_access(local):
    login = login_for(local, "secret")
    assert b"secret" not in b"".join(login)
    assert local.call("AUTH", login[2]).startswith(b"WRONGPASS")
    assert local.call(*login) == b"OK"
    assert local.call("GET", "k").startswith(b"NOPERM")


@pytest.mark.parametrize(
    ("rules", "is_valid"),
    [
        (">new", True),
        (">new <secret", False),
        ("off", False),
        ("nopass", False),
        ("-psync", False),
        ("-replconf", False),
    ],
)
def test_that_login_is_valid_only_while_the_password_could_replicate(local, rules, is_valid):
    login = login_for(local, "secret")
    local.server.users.set(b"default", rules.encode().split())
    assert (local.server.users.log_in(*login[1:]) is not None) == is_valid


def test_that_login_ends_once_the_members_have_secrets(local):
    login = login_for(local, "secret")
    local.server.users.member.set_secrets(SECRETS)
    assert local.call(*login).startswith(b"WRONGPASS")


def test_that_login_ends_when_a_new_node_learns_that_its_password_is_retired(local):
    cluster = stable_cluster(3, requirepass="secret")
    change = ("CLUSTER", "SHARED", "CONFIG", "SET", "requirepass", "new")
    assert as_default(cluster, cluster.hosts[0], *change) == b"OK"
    cluster.hosts.append(host := SimHost(cluster, "10.0.0.4", {"masterauth": "new"}))
    with closing(cluster.client(host.host)) as client:
        assert client.call(*login_for(local, "secret")) == b"OK"
        cluster.until(lambda: host.node.server.users.member.request, 10_000)
        assert client.call("PING").startswith(b"NOAUTH")
