"""Tests for `starling config`, `acl` and `function` on real servers, and for settings in backups."""

import pytest

from starling.tools.admin.checks.settings import differences
from starling.tools.admin.client import config
from tests.support.waiting import until
from tests.tools.backup.helpers import LIBRARY, at, field

RULES = (
    "on >pw ~app:* +@all -@dangerous",
    ">a >b ~b ~a +@read +@write +@connection -@dangerous -hgetall +config|get (~x +get +@list)",
    "+@all -@admin -@slow +@string -select +select|1 &news",
)


@pytest.mark.parametrize("kind", ["redis-7.0", "redis-8.8", "valkey-9.1"])
def test_other_servers_raise_no_false_alarm(server, kind):
    ours, theirs = both = server(kind="starling"), server("--repl-diskless-sync-delay", "5", kind=kind)
    for client in both:
        client.call("CONFIG", "SET", "repl-ping-replica-period", 9, "notify-keyspace-events", "KEnmg$")
        client.call("FUNCTION", "LOAD", LIBRARY)
        client.call_all([("ACL", "SETUSER", index, *each.split()) for index, each in enumerate(RULES)])
    assert differences(both, {ours.address, theirs.address}) == []
    theirs.call_all([("ACL", "SETUSER", 1, "-set"), ("CONFIG", "SET", "repl-backlog-size", "2mb")])
    named = [line.split(" differs")[0] for line in differences(both)]
    assert named == ["[WARNING] repl-backlog-size", "[WARNING] user 1"]


def test_a_cluster_that_is_managed_by_hand_is_changed_node_by_node(nodes, starling, tmp_path):
    where, file = at(nodes.nodes[0].port), tmp_path / "library.lua"
    file.write_text(LIBRARY)
    assert "on 6 nodes" in starling("config", "set", where, "maxmemory", "4gb")
    assert "will not inherit" in starling("acl", "setuser", where, "app", *RULES[0].split())
    assert "greetings on 3 nodes" in starling("function", "load", where, file)
    assert starling("config", "get", where, "maxmemory") == "maxmemory 4294967296\n"
    assert "user app on <secret 1> ~app:* +@all -@dangerous\n" in starling("acl", "list", where)
    starling("function", "delete", where, "greetings")
    assert "Deleted 1 user" in starling("acl", "deluser", where, "app", "absent")
    starling("config", "unset", where, "maxmemory")
    assert {config(each.admin, "maxmemory") for each in nodes.nodes} == {"0"}


def test_a_plain_server_and_its_replica_are_changed_and_saved(server, starling, tmp_path):
    users = tmp_path / "users.acl"
    users.touch()
    primary = server("--aclfile", str(users))
    replica = server("--replicaof", "127.0.0.1", str(primary.port))
    until("the replica", lambda: field(primary, "replication", "slave0"))
    output = starling("acl", "setuser", at(primary.port), "default", ">pw", "--save")
    assert "user default on #" in users.read_text()
    assert f"Not saved, so a restart loses the change: {at(replica.port)}" in output
    assert "cannot reconnect" in output
    assert "cannot reconnect" not in starling(
        "config", "set", at(primary.port), "masterauth", "pw", "-a", "pw"
    )
