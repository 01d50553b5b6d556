"""All nodes return without one of their cluster files, and `status` says how to keep the keys."""

import pytest

from tests.cluster.node.shared.configured import Configured
from tests.cluster.node.simulated import crash_all, formed_cluster, start_all
from tests.support.managed import stable_cluster
from tests.tools.lib.health.console import Console

pytestmark = pytest.mark.slow

DURABLE = {"real_defaults": True, "cluster_node_timeout": "1000"}


def return_without(cluster, name):
    crash_all(cluster.hosts)
    lost = [host.disk.contents.pop(name) for host in cluster.hosts]
    start_all(cluster.hosts)
    cluster.simulation.run_for(4000)
    return lost


def put_back(cluster, name, lost):
    crash_all(cluster.hosts)
    for host, data in zip(cluster.hosts, lost, strict=True):
        host.disk.contents[name] = data
    start_all(cluster.hosts)
    cluster.until(lambda: all(host.core.is_ok for host in cluster.hosts), 20_000)


@pytest.mark.parametrize("is_managed", [False, True])
def test_a_node_without_nodes_conf_is_not_taken_for_a_cluster_to_repair_or_await(starling, is_managed):
    cluster = stable_cluster(3, 0, **DURABLE) if is_managed else formed_cluster(3, primaries=3, **DURABLE)
    for key in "abc":
        cluster.set(key, "kept")
    lost = return_without(cluster, "nodes.conf")
    tool = Console(starling, cluster)
    (code, finding), *others = tool.findings().items()
    assert (code, others) == ("keys-without-cluster", [])
    assert "nodes.conf" in finding["remedies"][0]["action"]
    assert not any(each["command"].startswith("starling fix") for each in finding["remedies"][:-1])
    put_back(cluster, "nodes.conf", lost)
    assert [cluster.get(key) for key in "abc"] == [b"kept"] * 3


def test_members_that_refuse_each_others_new_keys_are_not_taken_for_a_partition(starling):
    cluster = Configured("requirepass A", cluster_secret="")
    tool = Console(starling, cluster)
    tool.run("config set {} maxmemory 1gb")
    return_without(cluster, "nodes.conf.key")
    (code, finding), *others = tool.findings().items()
    assert (code, others) == ("node-keys-changed", [])
    assert "cluster-secret" in finding["remedies"][-1]["action"]
    cluster.edit("cluster-secret ", "s" * 16)
    crash_all(cluster.hosts)
    start_all(cluster.hosts)
    cluster.settle()
    assert "node-keys-changed" not in tool.findings()
