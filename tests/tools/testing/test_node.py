from __future__ import annotations

import os
import signal

import pytest

from starling.protocol.keyslot import key_slot
from starling.testing import Cluster
from starling.tools.testing.node import key_in
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


def test_paused_primary_is_failed_over_and_resumes_as_a_replica(starling_cluster: Cluster) -> None:
    node = starling_cluster.primary_of("a")
    node.pause()
    assert not node.is_running
    assert starling_cluster.wait_failover() > 0.5
    assert starling_cluster.primary_of("a") is not node
    node.resume()
    starling_cluster.wait_ok()
    assert node.admin.call("ROLE")[0] == b"slave"


def test_a_node_that_someone_else_has_paused_is_resumed_by_heal(starling_cluster: Cluster) -> None:
    node = starling_cluster.replicas_of("a")[0]
    pid = node.pid
    os.kill(pid, signal.SIGSTOP)
    until("the node to stop", lambda: node.is_paused)
    starling_cluster.heal()
    assert (node.is_running, node.pid) == (True, pid)


def test_node_restarted_on_a_new_port_rejoins(starling_cluster: Cluster) -> None:
    node = starling_cluster.nodes[0]
    first = node.port
    node.restart(new_port=True)
    assert node.port != first
    starling_cluster.wait_ok()
    others_view = starling_cluster.nodes[1].admin.text("CLUSTER", "NODES")
    assert f":{node.port}@" in others_view
    assert f":{first}@" not in others_view
    starling_cluster.heal()
    assert node.port == first


def test_probe_key_hashes_to_one_of_the_given_slots() -> None:
    assert key_slot(key_in({7, 8}).encode()) in {7, 8}
