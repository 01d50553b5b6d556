"""The advice for a shard whose nodes are down, or have returned without their data."""

import pytest

from tests.cluster.node.replication.shard import TIMEOUT_MS, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import Cluster, crash_all
from tests.support.managed import wait_stable
from tests.tools.lib.health.console import Console

pytestmark = pytest.mark.slow

RESTART = "again with the same data directory"


def findings(starling, cluster, down=(), emptied=(), *, joins=False, lag="0"):
    """The first node survives."""
    crash_all([*down, *emptied])
    for each in emptied:
        each.restore_directory({})
        each.start()
        if joins:
            each.call("CLUSTER", "MEET", cluster.hosts[0].host, "7000")
    cluster.run(4 * TIMEOUT_MS)
    cluster.hosts[0].call("REPLCONF", "archive-point", lag)
    return Console(starling, cluster).findings()


def actions(*found):
    return " ".join(remedy["action"] for each in found for remedy in each["remedies"])


@pytest.mark.parametrize(("lag", "source"), [("90000", "ARCHIVE"), ("none", "BACKUP")])
@pytest.mark.parametrize("joins", [False, True])
def test_the_restore_comes_first_once_the_hosts_have_returned_empty(starling, joins, lag, source):
    cluster = Shard()
    found = findings(starling, cluster, emptied=cluster.hosts[1::3], joins=joins, lag=lag)
    assert found["no-successor"]["remedies"][0]["command"].endswith(f"{source} --lost-shards")
    for wrong in (RESTART, "Start the node again", "Resume", "takeover", "archive run", "retired"):
        assert wrong not in actions(*found.values())


def test_the_loss_of_one_of_two_shards_names_the_restore(starling):
    shape = {
        "cluster_shards": "2",
        "cluster_replicas": "0",
        "cluster_seeds": "10.0.0.1:7000 10.0.0.2:7000",
        "cluster_settle_ms": "500",
    }
    wait_stable(cluster := Cluster(1, 2, cluster_node_timeout=str(TIMEOUT_MS), **shape))
    outage = findings(starling, cluster, cluster.hosts[1:], lag="90000")["no-majority"]
    assert any(
        each["command"].endswith("ARCHIVE --lost-shards") for each in outage["remedies"] if each["command"]
    )


def test_only_the_nodes_that_are_still_down_are_to_be_started(starling):
    cluster = Shard()
    primary, replica = cluster.hosts[1::3]
    outage = findings(starling, cluster, [replica], [primary])["no-successor"]
    assert outage["remedies"][0]["action"].startswith(f"Resume or reconnect {replica.host}")
    assert RESTART not in actions(outage)


def test_a_takeover_precedes_the_restore_only_if_there_is_one(starling):
    cluster = Shard()
    outage = findings(starling, cluster, cluster.hosts[1::3])["no-successor"]
    assert RESTART in outage["remedies"][0]["action"]
    assert "takeover" not in actions(outage)
    _, takeover, *last = findings(starling, cluster, [cluster.hosts[2]])["no-majority"]["remedies"]
    assert takeover["command"].endswith("--takeover")
    assert [("takeover" in each["action"]) for each in last] == [True, True]


def test_the_takeover_comes_first_once_the_voters_have_returned_empty(starling):
    cluster = Unsharded()
    outage = findings(starling, cluster, emptied=cluster.hosts[1:])["no-majority"]
    assert outage["remedies"][0]["command"].endswith("--takeover")
