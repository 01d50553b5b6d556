"""Tests for what a new coordinator knows and reports, on whole simulated nodes."""

import pytest

from starling.protocol.gossip.autopilot_state import StepKind
from tests.cluster.core.discovery.seeded import Seeded, core, restart
from tests.cluster.node.autopilot.managed import Managed


def test_a_restarted_coordinator_knows_the_seeds_by_their_names_and_warns_of_another_cluster_balance():
    cluster = Seeded(4, cluster_replicas="0", cluster_seeds="n2:7000 n4:7000")
    cluster.until_whole()
    restart(cluster.hosts[0], cluster_balance="off")
    for host in cluster.hosts[1:]:
        restart(host)
    seed_ids = {core(cluster.hosts[index]).me.node_id for index in (1, 3)}
    cluster.until(lambda: all(core(host).autopilot.state == "stable" for host in cluster.hosts), 30_000)
    [autopilot] = [core(host).autopilot for host in cluster.hosts if core(host).autopilot.is_coordinator]
    assert {each.node_id for each in autopilot._coordinator.observer.members() if each.is_seed} == seed_ids
    [warning] = autopilot.progress.warnings
    assert "off" in warning and "slots on" in warning


@pytest.mark.slow
def test_a_new_coordinator_reports_the_move_that_it_has_inherited_as_work():
    cluster = Managed(2, cluster_slot_migration_max_bandwidth="10")
    cluster.scale(4)
    cluster.until(lambda: (step := cluster.open_step()) is not None and step.kind is StepKind.MOVE, 30_000)
    step = cluster.open_step()
    cluster.coordinator().crash()
    cluster.until(lambda: cluster.open_step() == step, 10_000)
    autopilot = cluster.coordinator().node.core.autopilot
    assert (autopilot.state, autopilot.reason) == ("working", "")
