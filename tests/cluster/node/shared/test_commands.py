"""Tests for CLUSTER SHARED, and for the commands that standalone-port shares."""

from functools import partial

import pytest

from starling.cluster.core.data.shared_content import SIZE_MAX
from starling.cluster.server.shared.draft import Draft
from starling.cluster.spec.options import DIRECTIVES
from starling.tools.lib.client.connection import as_dict
from tests.cluster.node.replication.shard import Shard
from tests.cluster.node.shared.cluster import Sharing, differences, user
from tests.cluster.node.standalone.clients import Client

pytestmark = pytest.mark.slow


def test_a_pipeline_on_the_standalone_port_changes_all_nodes_in_order(cluster):
    client = cluster.standalone()
    requests = ["CONFIG SET timeout 70", "ACL SETUSER a on >pw", "ACL SETUSER a +get", "ACL SETUSER b"]
    requests += ["ACL DELUSER b b c", "CONFIG REWRITE", "ACL SAVE", "CONFIG GET timeout"]
    for request in requests:
        client.send(*request.split())
    assert [client.reply() for _ in requests] == [*[b"OK"] * 4, 1, b"OK", b"OK", [b"timeout", b"70"]]
    assert cluster.values("timeout") == ["70"] * 3
    for host in cluster.hosts:
        assert user(host, "a").accepts_password(b"pw") and user(host, "a").selectors[0].permits("get")
        assert user(host, "b") is None


def test_invalid_changes_get_the_errors_of_a_single_server(cluster):
    for request in (
        "CONFIG SET timeout 5 maxmemory x",
        "CONFIG SET timeout 5 dir /",
        "CONFIG SET timeout 5 timeout 6",
        "CONFIG SET timeout 5 databases 3",
        "CONFIG SET timeout 5 hz",
        "CONFIG SET nothing 1",
        "CONFIG SET maxclients 0",
        "ACL SETUSER a on +nothing",
        "ACL SETUSER a (+get",
        "ACL DELUSER a default",
        "ACL LOAD",
    ):
        assert cluster.standalone().call(*request.split()) == cluster.primary.call(*request.split())
        assert cluster.share(*request.split()).startswith(b"ERR")
    assert cluster.share("LIST") == []
    assert cluster.values("timeout") == ["0"] * 3


def test_every_shared_directive_survives_being_shared_and_a_restart(cluster):
    names = [name for name, option in DIRECTIVES.items() if option.shared]
    values = cluster.primary.node.options.get(names)
    assert cluster.share("CONFIG", "SET", *(arg for pair in values.items() for arg in pair)) == b"OK"
    cluster.restart_with(cluster.replica)
    assert differences(cluster.replica) == {}
    assert cluster.share("CONFIG", "UNSET", *names) == b"OK"
    assert cluster.share("LIST", "DIRECTIVE") == []
    assert cluster.replica.node.options.get(names) == values


def test_concurrent_changes_of_one_user_all_survive(cluster):
    clients = [cluster.direct(host) for host in cluster.hosts * 3]
    for number, client in enumerate(clients):
        client.send("CLUSTER", "SHARED", "ACL", "SETUSER", "app", f">pw{number}")
    assert [client.reply() for client in clients] == [b"OK"] * 9
    assert [len(user(host, "app").passwords) for host in cluster.hosts] == [9] * 3


def test_a_transaction_sees_its_changes_and_shares_them_before_it_replies(cluster):
    client = cluster.standalone()
    cluster.primary.call("ACL", "SETUSER", "a", ">old")
    client.call("MULTI")
    for request in ("CONFIG SET timeout 70", "ACL SETUSER a <old", "ACL SETUSER a on", "INCR n", "ACL USERS"):
        client.call(*request.split())
    client.call("EVAL", "for i = 1, 300000 do end return 7", 0)
    assert client.call("EXEC") == [b"OK", b"OK", b"OK", 1, [b"a", b"default"], 7]
    assert cluster.values("timeout") == ["70"] * 3
    assert user(cluster.replica, "a").enabled
    assert client.call("PING") == b"PONG"


def test_only_the_shared_part_of_a_mixed_change_reaches_other_nodes(cluster):
    assert cluster.standalone().call("CONFIG", "SET", "replica-priority", 7, "timeout", 70) == b"OK"
    assert cluster.values("timeout") == ["70"] * 3
    assert cluster.values("replica-priority").count("7") == 1


def test_the_replica_port_changes_only_its_node():
    cluster = Sharing(standalone_replica_port="6380")
    assert Client(cluster, cluster.replica, 6380).call("CONFIG", "SET", "timeout", 70) == b"OK"
    assert cluster.values("timeout").count("70") == 1


def test_a_cluster_that_is_managed_by_hand_shares_nothing():
    assert Shard().primary.call("CLUSTER", "SHARED", "ACL", "SETUSER", "a").startswith(b"NOSHARE ")


def test_a_setting_that_could_not_be_undone_is_refused(cluster):
    for setting in (
        "cluster-node-timeout 1",
        "maxclients 1",
        "protected-mode yes",
        "port 1",
        "tls-cluster yes",
    ):
        assert cluster.share("CONFIG", "SET", *setting.split()).startswith(b"ERR")
    assert cluster.share("CONFIG", "SET", "maxmemory", 1, "cluster-write-acks", 9) == b"OK"
    cluster.restart(*cluster.hosts)
    cluster.run(10_000)
    assert cluster.share("CONFIG", "UNSET", "maxmemory", "cluster-write-acks") == b"OK"
    cluster.settle()
    cluster.write()


def test_a_member_that_cannot_apply_a_change_is_named_and_retries(cluster):
    cluster.replica.world.allow_descriptors = lambda _count: 1000
    reply = cluster.share("CONFIG", "SET", "maxclients", 20000)
    assert reply.startswith(b"PARTIAL") and f"{cluster.replica.host}:7000 (directive".encode() in reply
    assert differences(cluster.replica) == {"maxclients": "failed"}
    assert cluster.share("CONFIG", "SET", "timeout", 70) == b"OK"
    del cluster.replica.world.allow_descriptors
    cluster.until(lambda: cluster.values("maxclients") == ["20000"] * 3, 2000)


def test_a_client_that_deletes_its_own_user_gets_the_reply_and_nothing_more(cluster):
    client = cluster.standalone()
    client.call("ACL", "SETUSER", "me", "on", ">pw", "+acl")
    client.call("AUTH", "me", "pw")
    assert client.send("ACL", "DELUSER", "me").send("SET", "k", "v").reply() == 1
    cluster.until(lambda: client.is_closed, 1000)
    assert cluster.primary.call("DBSIZE") == 0


def test_sharing_needs_the_permission_for_the_wrapped_command(cluster):
    cluster.share("ACL", "SETUSER", "ops", "on", ">pw", "+cluster")
    client = cluster.direct(cluster.replica)
    client.call("AUTH", "ops", "pw")
    for request in (
        "CONFIG SET hz 1",
        "CONFIG UNSET hz",
        "ACL SETUSER ops +@all",
        "FUNCTION DELETE a",
        "LIST",
    ):
        assert client.call("CLUSTER", "SHARED", *request.split()).startswith(b"NOPERM")
    assert as_dict(client.call("CLUSTER", "SHARED", "STATUS"))[b"current"] == 1
    cluster.restart_with(cluster.replica, rename_command="CONFIG HIDDEN")
    assert b"renamed" in cluster.replica.call("CLUSTER", "SHARED", "CONFIG", "SET", "hz", "1")


def test_passwords_stay_out_of_logs_and_rewritten_files(cluster):
    host = cluster.primary
    host.node.engine_host.config_path = "redis.conf"
    client, monitor = cluster.direct(host), cluster.direct(host)
    monitor.call("MONITOR")
    client.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
    client.call("CLUSTER", "SHARED", "ACL", "SETUSER", "a", ">hunter2")
    client.call("CLUSTER", "SHARED", "ACL", "MISSPELLED", "a", ">hunter2")
    client.call("CLUSTER", "SHARED", "CONFIG", "SET", "masterauth", "hunter2", "requirepass", "hunter2")
    assert client.call("CONFIG", "REWRITE") == b"OK"
    shown = [
        client.call(*each.split()) for each in ("SLOWLOG GET", "CLUSTER EVENTS", "CLUSTER SHARED STATUS")
    ]
    assert "(redacted)" in str(shown)
    assert "hunter2" not in str((shown, monitor.replies, [each.world.lines for each in cluster.hosts]))
    assert [name for name, data in host.disk.contents.items() if b"hunter2" in data] == ["nodes.conf.shared"]
    assert cluster.values("requirepass") == ["hunter2"] * 3


def test_waiting_changes_of_different_users_share_one_round_of_agreement(cluster):
    cluster.share("ACL", "SETUSER", "me", "on", ">pw", "+acl")
    cluster.share("ACL", "SETUSER", "old")
    requests = [f"SETUSER u{number} on" for number in range(20)]
    requests += ["DELUSER me", "SETUSER bad +typo", "SETUSER u19 >pw", "DELUSER old", "DELUSER old"]
    clients = [Client(cluster, cluster.owner()) for _ in requests]
    clients[20].call("AUTH", "me", "pw")
    before = cluster.owner().node.core.shared.content.version
    for client, request in zip(clients, requests, strict=True):
        client.send("ACL", *request.split())
    replies = [client.reply() for client in clients]
    assert replies.pop(21).startswith(b"ERR Error in ACL SETUSER")
    assert replies[:22] == [*[b"OK"] * 20, 1, b"OK"] and sorted(replies[22:]) == [0, 1]
    assert cluster.owner().node.core.shared.content.version <= before + 5
    for host in cluster.hosts:
        assert all(user(host, f"u{number}") for number in range(20))
        assert user(host, "u19").accepts_password(b"pw")
        assert not any(user(host, name) for name in ("me", "bad", "old"))


def test_an_oversized_change_fails_no_other_that_waits_with_it(cluster):
    rules = ["on", "on", "~" + "x" * SIZE_MAX, "on"]
    node, replies = cluster.owner().node, []
    for number, rule in enumerate(rules):
        plan = partial(Draft.set_user, name=b"u%d" % number, rules=[rule.encode()], local=None)
        node.cluster.shared.submit(None, plan, replies.append)
    cluster.until(lambda: len(replies) == 4, 5000)
    assert [bool(user(cluster.replica, f"u{number}")) for number in range(4)] == [True, True, False, True]


def test_a_write_that_waited_for_agreement_does_not_wait_for_the_periodic_ack(cluster):
    client, now_ms = cluster.standalone(), cluster.primary.world.now_ms
    for number in range(3):
        for request in ("MULTI", "INCR n", f"ACL SETUSER u{number}"):
            client.call(*request.split())
        began_ms = now_ms()
        assert client.call("EXEC") == [number + 1, b"OK"]
        assert now_ms() - began_ms < 400


@pytest.mark.parametrize(
    "request_text", ["CONFIG SET hz 20", "CLUSTER SHARED CONFIG SET hz 20", "ACL SETUSER a on"]
)
def test_a_thousand_equal_changes_need_no_round_of_agreement_each(cluster, request_text):
    request, shared = request_text.split(), cluster.owner().node.core.shared
    connect = cluster.direct if request[0] == "CLUSTER" else partial(Client, cluster)
    clients = [connect(cluster.owner()) for _ in range(1000)]
    for client in clients:
        client.send(*request)
    assert {client.reply() for client in clients} == {b"OK"}
    assert shared.content.version == 1


def test_a_config_set_that_changes_nothing_is_answered_at_once(cluster):
    client, shared = cluster.standalone(), cluster.owner().node.core.shared
    for _ in range(3):
        assert client.call("CONFIG", "SET", "hz", 20) == b"OK"
    assert shared.content.version == 1
    for host in (cluster.replicas[1], cluster.primary):
        host.call("CONFIG", "SET", "hz", "30")
        cluster.run(2000)
        client.call("CONFIG", "SET", "hz", 20)
        assert cluster.values("hz") == ["20"] * 3
