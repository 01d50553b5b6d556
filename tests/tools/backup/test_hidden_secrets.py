"""Tests that only a user who may set a secret reads it, and that tools never take a hidden one for none."""

from contextlib import closing

import pytest
import redis

from starling.cluster.spec.options import SECRETS
from starling.testing import Cluster
from starling.tools.lib.client.connection import ServerError, config
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.adoption import adopt
from starling.tools.lib.local.node_dir import NodeDir
from starling.tools.lib.members.membership import _share_secret
from tests.support.waiting import until
from tests.tools.backup.helpers import at, connect, field

pytestmark = pytest.mark.e2e

ARCHIVER = (
    "+ping +info +psync +replconf +cluster|nodes +cluster|shards +config|get +cluster|shared +acl|list "
    "+function|list"
)
EVERYTHING_ELSE = ("on", ">pw", "~*", "+@all", "-config|set")
NAMES = sorted(each.decode() for each in SECRETS)
SECRET = "hunter2-of-16-characters"


def test_each_way_to_read_a_secret_needs_the_right_to_set_it(server):
    node = server(
        *(arg for name in NAMES for arg in (f"--{name}", SECRET)), "--requirepass", "", kind="starling"
    )
    node.call("CONFIG", "SET", "requirepass", SECRET, "slowlog-log-slower-than", 0)
    node.call("ACL", "SETUSER", "reader", *EVERYTHING_ELSE)
    node.call("ACL", "SETUSER", "writer", "on", ">pw", "+config|get", "(+config|set)")
    node.call("CONFIG", "SET", "primaryauth", SECRET)
    node.call("AUTH", "writer", "pw")
    assert {config(node, name) for name in NAMES} == {SECRET}
    node.call("AUTH", "reader", "pw")
    assert {config(node, name) for name in NAMES} == {None}
    requests = ["CONFIG GET *", "CONFIG GET *AUTH *pass cluster-?ecret", "INFO everything", "SLOWLOG GET -1"]
    replies = node.call_all([each.split() for each in (*requests, "MULTI", "CONFIG GET *", "EXEC")])
    assert "maxmemory" in str(replies[0]) and "hunter2" not in str(replies)
    with pytest.raises(ServerError, match="NOPERM"):
        node.call("CONFIG", "STARTUP")
    with pytest.raises(ServerError, match="not allowed from script"):
        node.call("EVAL", "return redis.call('CONFIG', 'GET', 'requirepass')", 0)


@pytest.mark.parametrize("shape", [{"unsharded": True}, {"one_address": True}])
def test_the_archiver_reads_no_secret_of_a_cluster_and_still_backs_it_up(shape, starling, tmp_path):
    with Cluster(tmp_path / "cluster", replicas=0, cluster_settle_ms=200, **shape) as cluster:
        admin = cluster.nodes[0].admin
        ports = cluster.nodes[0].port, int(config(admin, "standalone-port"))
        where, login = at(ports[0]), ("--user", "archiver", "-a", "pw")
        starling("acl", "setuser", where, "archiver", "on", ">pw", *ARCHIVER.split(), "+client|pause")
        starling("config", "set", where, "timeout", "500", "requirepass", SECRET, "masterauth", SECRET)
        for port in ports:
            with closing(redis.Redis(port=port, username="archiver", password="pw")) as client:
                for request in (
                    "CONFIG GET *",
                    *(f"CLUSTER SHARED {x}" for x in ("LIST", "STATUS", "FILES")),
                ):
                    try:
                        assert "hunter2" not in str(client.execute_command(*request.split()))
                    except redis.ResponseError:
                        assert port == ports[1] and "CLUSTER" in request
        assert "hunter2" not in starling("call", where, *login, "CONFIG", "GET", "requirepass")
        assert "hunter2" in starling("call", where, "-a", SECRET, "CLUSTER", "SHARED", "LIST")
        assert "requirepass is hidden" in starling("config", "get", where, "requirepass", *login)
        assert "are the same" in starling("config", "diff", where, *login)
        starling("backup", where, tmp_path / "backup", *login)
    saved = (tmp_path / "backup" / "shared.json").read_text()
    assert "timeout" in saved and "requirepass" not in saved and "masterauth" not in saved


def test_no_tool_copies_a_hidden_secret_as_an_empty_one(server, tmp_path):
    member, new = server("--cluster-secret", SECRET, kind="starling"), server(kind="starling")
    member.call("ACL", "SETUSER", "reader", *EVERYTHING_ELSE)
    member.call("AUTH", "reader", "pw")
    with pytest.raises(AdminError, match=r"needs \+config\|set"):
        _share_secret(member, new, print)
    with pytest.raises(AdminError, match=r"reading cluster-secret needs \+config\|set"):
        adopt(NodeDir(tmp_path / "adopted", member.port), 1, member)


@pytest.mark.parametrize("masteruser", ["", "default"])
def test_a_rotation_keeps_the_password_that_a_hidden_masterauth_holds(masteruser, server, starling):
    flags = "--masterauth", "old", "--masteruser", masteruser, "--user", "ops", *EVERYTHING_ELSE
    primary = server(*flags, kind="starling")
    replica = server(*flags, "--replicaof", "127.0.0.1", str(primary.port), kind="starling")
    for node in (primary, replica):
        node.call("ACL", "SETUSER", "default", ">old", ">new")
    until("the replica", lambda: field(primary, "replication", "slave0"))
    (file := primary.folder / "new").write_text("new")
    command = "rotate-password", at(primary.port), "--new-password-file", file, "--retire"
    assert "NOPERM" in starling(*command, "--user", "ops", "-a", "pw", code=1)
    with closing(connect(primary.port)) as client:
        client.call("AUTH", "old")
