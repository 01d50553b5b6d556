"""Upgrades an unsharded cluster of release 2.0 whose nodes lose their disks at each restart."""

from __future__ import annotations

import pytest

from tests.e2e.load import Appender
from tests.e2e.mixed import MixedUnshardedCluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.release, pytest.mark.timeout(900)]


def upgrade_without_disk(cluster, port):
    old_id = cluster.myself(port).id
    cluster.terminate(port)
    folder = cluster.node_dir(port).folder
    for file in (*folder.glob("nodes.conf*"), *folder.glob("*.rdb"), *folder.glob("appendonlydir/*")):
        file.unlink()
    cluster.upgraded.add(port)
    cluster.restart(port)
    cluster.wait_for_status("the new voter", lambda one: len(one.voters) == 3 and old_id not in one.voters)
    cluster.wait_for_roles()


def test_blank_nodes_join_and_vote_until_the_last_old_node_is_gone(tmp_path):
    options = {"cluster-replace-after-ms": "3000", "cluster-node-timeout": "3000"}
    with MixedUnshardedCluster(tmp_path, **options) as cluster:
        primary, replicas = cluster.wait_for_roles()
        with Appender(cluster, 0.02) as writer:
            for port in (*replicas, primary):
                upgrade_without_disk(cluster, port)
                writer.wait_for_writes(10)
        assert writer.lost() == []
        files = [cluster.node_dir(port).folder / "nodes.conf" for port in cluster.ports]
        until("the conversion", lambda: not any(" voters " in each.read_text() for each in files))
