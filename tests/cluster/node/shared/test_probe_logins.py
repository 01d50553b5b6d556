"""Tests for logins on a node that cannot know yet whether its users are current."""

import pytest

from tests.cluster.node.shared.cluster import miss

pytestmark = pytest.mark.slow


def start_cut_off(cluster):
    cluster.isolate(cluster.replica)
    cluster.replica.start()
    return cluster.direct(cluster.replica)


def test_probes_work_without_a_majority(cluster):
    cluster.share("ACL", "SETUSER", "probe", "on", ">pw", "+ping", "+info")
    cluster.share("ACL", "SETUSER", "pinger", "on", ">pw", "+ping")
    miss(cluster, "ACL", "SETUSER", "probe", ">new")
    client = start_cut_off(cluster)
    assert client.call("AUTH", "probe", "new").startswith(b"CLUSTERDOWN")
    assert client.call("AUTH", "pinger", "pw") == b"OK"
    assert client.call("PING") == b"PONG"
    assert client.call("HELLO", 2, "AUTH", "probe", "pw")[0] == b"server"
    assert b"role:slave" in client.call("INFO")


@pytest.mark.parametrize("change", ["SETUSER app <old", "SETUSER app off", "DELUSER app"])
def test_only_the_logins_that_are_still_valid_reach_data(cluster, change):
    cluster.share("ACL", "SETUSER", "app", "on", ">old", ">new", "~*", "+@all", "-@admin", "+config")
    cluster.share("ACL", "SETUSER", "default", "-keys")
    miss(cluster, "ACL", *change.split())
    old, new = start_cut_off(cluster), cluster.direct(cluster.replica)
    assert old.call("AUTH", "app", "old") == new.call("AUTH", "app", "new") == b"OK"
    for request in ("KEYS *", "CLUSTER GETKEYSINSLOT 0 1", "CLIENT TRACKING ON BCAST", "CONFIG GET *"):
        assert old.call(*request.split()).startswith(b"CLUSTERDOWN")
    cluster.network.heal()
    cluster.settle()
    assert old.is_closed or old.call("KEYS", "*").startswith(b"NOPERM")
    assert (not new.is_closed and new.call("KEYS", "*") == []) == ("<" in change)
