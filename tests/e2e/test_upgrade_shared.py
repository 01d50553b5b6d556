"""Tests that a cluster keeps its shared users and directives through a rolling upgrade."""

from contextlib import closing

import pytest

from starling.tools.lib.client.connection import Access, Client, config
from starling.tools.lib.local.cluster import HOST
from tests.e2e.mixed import MixedSeededCluster, MixedUnshardedCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

OPTIONS = {"cluster-write-acks": "0", "requirepass": "retired"}
FILE = (
    *("requirepass retired", "masterauth retired"),
    *("user app on >retired ~* +@read +json.set +bf.add", "user gone on >retired +ping"),
    *("slowlog-max-len 1", "acllog-max-len 1", "maxmemory-samples 1"),
)
CHANGES = (
    "ACL SETUSER app resetpass >current +set",
    "ACL SETUSER added on >current +ping",
    "ACL DELUSER gone",
    "CONFIG SET slowlog-max-len 2 acllog-max-len 2 maxmemory-samples 2",
    "CONFIG SET requirepass current masterauth current",
)
USERS = ("default", "app", "added")


def logins(cluster, port):
    tried = [(user, password) for user in (*USERS, "gone") for password in ("retired", "current")]
    with closing(Client((HOST, port), Access((), cluster.local.access.tls))) as client:
        return [each for each in tried if client.pipeline([("AUTH", *each)]) == [b"OK"]]


def shared_value(cluster, name):
    listed = cluster.client(cluster.port).call("CLUSTER", "SHARED", "LIST", "DIRECTIVE")
    return next(each[each.index(b"value") + 1] for each in listed if name in each)


def edit_files(cluster, line):
    for port in cluster.ports:
        cluster.node_dir(port).add_config(line)


def make_history(cluster):
    """Leaves retired values in the files, one rewritten file, and an edit that has become shared."""
    for change in CHANGES:
        cluster.client(cluster.port).call("CLUSTER", "SHARED", *change.split())
    cluster.client(cluster.ports[1]).call("CONFIG", "REWRITE")
    edit_files(cluster, "acllog-max-len 3")
    for port in cluster.ports:
        cluster.kill(port)
        cluster.local.start(cluster.node_dir(port))
    cluster.wait_until_ok(60)
    until("the edit to be shared", lambda: shared_value(cluster, b"acllog-max-len") == b"3", 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("kind", "shape"),
    [
        (MixedSeededCluster, {"nodes": 3, "cluster-replicas": "0"}),
        (MixedUnshardedCluster, {"cluster-secret": "s" * 16}),
    ],
    ids=["sharded", "unsharded"],
)
@pytest.mark.ci_cases(1)
def test_users_and_values_survive_with_outdated_rewritten_and_edited_files(tmp_path, by_tls, kind, shape):
    cluster = kind(tmp_path / "cluster", tls=by_tls, **shape | OPTIONS)
    for line in FILE:
        edit_files(cluster, line)
    with cluster:
        cluster.wait_for_status("a stable cluster", lambda status: status.is_stable)
        cluster.wait_until_ok(60)
        make_history(cluster)
        users = cluster.client(cluster.port).call("ACL", "LIST")

        def check():
            for port in cluster.ports:
                client = cluster.client(port)
                assert logins(cluster, port) == [(user, "current") for user in USERS]
                assert client.call("ACL", "LIST") == users
                names = "requirepass", "masterauth", "slowlog-max-len", "acllog-max-len"
                assert [config(client, name) for name in names] == ["current", "current", "2", "3"]

        check()
        edit_files(cluster, "maxmemory-samples 4")
        for port in cluster.ports:
            cluster.replace(port, upgrade=True)
            check()
        until("the last edit to be shared", lambda: shared_value(cluster, b"maxmemory-samples") == b"4", 60)
        # This restart reads what the new release has stored.
        cluster.replace(cluster.ports[1], upgrade=True)
        check()
        assert {config(cluster.client(port), "maxmemory-samples") for port in cluster.ports} == {"4"}
        if kind is MixedUnshardedCluster:
            return  # Its voters have converted their list, which the latest release cannot read.

        # After a return, the latest release must not take the values of a rewrite for edits.
        port = cluster.ports[1]
        for password in ("retired", "current"):
            cluster.client(port).call("CONFIG", "REWRITE")
            cluster.client(port).call(
                "CLUSTER", "SHARED", "ACL", "SETUSER", "added", "resetpass", f">{password}"
            )
        cluster.client(port).call("CLUSTER", "SHARED", "ACL", "SETUSER", "app", "-bf.add")
        users = cluster.client(port).call("ACL", "LIST")
        cluster.replace(port, upgrade=False)
        check()

        # Without its dates, it has only the history that this release wrote to see that a line is outdated.
        cluster.terminate(port)
        (cluster.node_dir(port).folder / "nodes.conf.own").unlink()
        cluster.restart(port)
        cluster.wait_until_ok(60)
        check()
