from __future__ import annotations

import pytest

from starling.testing import Cluster
from starling.tools.faults.player import Player
from starling.tools.faults.scenario import read_scenario
from starling.tools.lib.errors import AdminError

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


class Load:
    longest_gap_s = 1.5


def play(cluster: Cluster, *lines: str) -> list[str]:
    output: list[str] = []
    player = Player(cluster, output.append)
    for step in read_scenario(lines):
        player.play(step, Load())
    return [line.split("  ", 1)[1] for line in output]


def test_no_gap_and_no_failover_steps_fail_when_violated(starling_cluster: Cluster) -> None:
    play(starling_cluster, "no-gap 2")
    with pytest.raises(AdminError, match=r"a client had no successful write for 1\.50 s"):
        play(starling_cluster, "no-gap 1")
    port = starling_cluster.primary_of("a").port
    with pytest.raises(AdminError, match=f"unexpected failover of {port}"):
        play(starling_cluster, "kill primary-of a", "no-failover 30")
    output = play(starling_cluster, "wait-failover 10", "heal", "wait-replicas 2 primary-of a")
    assert output[0].startswith(f"failover of {port} completed after ")
    assert output[1:] == ["heal"]


def test_failover_during_a_wait_step_is_recorded(starling_cluster: Cluster) -> None:
    port = starling_cluster.primary_of("a").port
    output = play(starling_cluster, "kill primary-of a", "wait 5", "wait-failover")
    assert [line.split(" after")[0] for line in output[1:]] == [f"failover of {port} completed"]
    with pytest.raises(AdminError, match=f"unexpected failover of {port}"):
        play(starling_cluster, "no-failover 1")
    with pytest.raises(AdminError, match="there is no failover to wait for"):
        play(starling_cluster, "heal", "wait-failover")


def test_nodes_can_be_added_and_removed(starling_cluster: Cluster) -> None:
    play(starling_cluster, "add-node", "add-node node 10", "wait-replicas 1 node 10")
    play(starling_cluster, "move-slots 3 primary 1 node 10")
    new = starling_cluster.nodes[9]
    assert starling_cluster.primaries()[-1] is new
    play(starling_cluster, "remove-node node 10", "remove-node node 10", "wait-ok")
    assert len(starling_cluster.nodes) == 9
    assert not new.is_running
