"""Tests for the use of hosts as zones."""

from starling.cluster.core.autopilot.planning.layout import first_layout
from tests.cluster.core.autopilot.planning.model import Model


def on_hosts(cluster, hosts):
    model = Model(cluster)
    for ordinal, host in enumerate(hosts):
        model.set(ordinal, address=f"{host}:{7000 + ordinal}")
    return model


def test_the_first_layout_keeps_a_replica_off_its_primarys_host():
    model = on_hosts("0 1 | 2 3 | 4 5", "aabbcc")
    assert first_layout(model.snapshot().members, model.shape) == (("0", "3"), ("2", "5"), ("4", "1"))


def test_a_shard_on_one_host_is_spread_or_else_reported():
    assert on_hosts("0 1 | 2 5 | 4 3 ; 6", "aabbccb").next() == "ATTACH 6 0"
    assert on_hosts("0 1 | 2 5 | 4 3", "aabbcc").plan().warnings == (
        "the shard of a:7000 lies within host a",
    )


def test_hosts_do_not_count_once_there_are_zones():
    model = on_hosts("0x 1y | 2y 3z | 4z 5x ; 6x", "aabbccb")
    assert (model.next(), model.plan().warnings) == ("", ())
