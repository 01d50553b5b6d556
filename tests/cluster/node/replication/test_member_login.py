"""Tests that members replicate and move slots whatever happens to the operator's users and passwords."""

from __future__ import annotations

import pytest

from starling.cluster.session.acl.member import MEMBER, renewed
from tests.cluster.node.migration.moving import Moving
from tests.support.local import Local

pytestmark = pytest.mark.slow

SECRETS = renewed(b"", b"first")


def test_a_login_outlasts_one_renewal_but_not_two():
    local = Local()
    assert local.call("AUTH", MEMBER, "").startswith(b"WRONGPASS")
    second = renewed(SECRETS, b"second")
    third = renewed(second, b"third")
    local.server.users.member.set_secrets(second)
    assert [local.call("AUTH", MEMBER, each) for each in (SECRETS, second, third)] == [b"OK"] * 3
    local.server.users.member.set_secrets(third)
    for wrong in (SECRETS, b"", b":"):
        assert local.call("AUTH", MEMBER, wrong).startswith(b"WRONGPASS")


def test_the_user_is_not_listed_and_gains_nothing_from_a_user_of_its_name():
    local = Local()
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
    moving.until(lambda: source.node.replication.replicas)
    assert b" user=repl " in source.call("CLIENT", "LIST", "TYPE", "replica")
    moving.move()


def test_a_running_move_outlasts_the_permissions_that_started_it():
    moving = Moving()
    moving.start_slowly()
    assert moving.source.call("ACL", "SETUSER", "default", "-replconf") == b"OK"
    moving.speed_up()
    moving.complete()
