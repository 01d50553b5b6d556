"""Tests that the autopilot goes on working after failures that it cannot repair itself."""

from __future__ import annotations

from dataclasses import replace

import pytest

from starling.cluster.core.data.migration_records import Phase
from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.protocol.gossip.autopilot_state import ChangeKind, Shape
from tests.cluster.node.autopilot.managed import KEYS, Managed
from tests.cluster.node.simulated import crash_all, start_all

pytestmark = pytest.mark.slow


def replica_of(cluster, primary):
    node_id = primary.node.core.me.node_id
    return next((host for host in cluster.alive() if host.node.core.me.primary_id == node_id), None)


def test_the_settings_survive_a_takeover_of_all_primaries():
    cluster = Managed(3)
    cluster.scale(3, 2)
    cluster.until_stable()
    primaries = cluster.hosts[:3]
    successors = [replica_of(cluster, host) for host in primaries]
    crash_all(primaries)
    for host in successors:
        assert host.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    cluster.until(lambda: cluster.coordinator() is not None, 20_000)
    cluster.run(2000)
    assert cluster.coordinator().node.core.autopilot.agreed_record.config.shape == Shape(3, 2)

    cluster.configure("cluster-replace-after-ms", "1000")
    cluster.scale(3, 1)
    cluster.until_stable(10_000)
    assert not cluster.coordinator().node.core.autopilot.steps_failed
    cluster.assert_keys_kept()


def test_a_member_that_is_ahead_of_the_surviving_record_takes_later_changes_and_steps():
    cluster = Managed(1)
    spare = cluster.hosts[6]
    saved = spare.node.core.management.saved
    saved.config, saved.last_step = replace(saved.config, revision=9), 50
    assert cluster.change(ChangeKind.DRAIN, node_id=cluster.hosts[3].node.core.me.node_id, via=spare) == ""
    cluster.until(lambda: spare.node.core.me.is_replica, 5000)


def test_other_shards_are_repaired_while_a_committed_move_waits_for_its_dead_target():
    cluster = Managed(3)
    cluster.scale(4)

    def committed():
        records = (
            each for host in cluster.hosts[:3] for each in host.node.core.slot_map.own_migrations.values()
        )
        return any(each.phase is Phase.COMMITTED for each in records)

    cluster.until(committed, 30_000)
    step = cluster.open_step()
    target = cluster.host_of(step.peer_id)
    bystander = next(host for host in cluster.hosts[:3] if host.node.core.me.node_id != step.node_id)
    crash_all((replica_of(cluster, target), target, replica_of(cluster, bystander)))
    cluster.until(lambda: replica_of(cluster, bystander) is not None, 20_000)
    assert committed()


def test_a_hostname_that_all_nodes_share_does_not_mark_a_replica_as_replaced():
    cluster = Managed(1, cluster_announce_hostname="cache.example")
    assert why_not_ready(cluster.hosts[6].node.server) == ""
    assert cluster.change(ChangeKind.PAUSE) == ""
    primary, replica = cluster.hosts[0], cluster.hosts[3]
    primary.crash()
    replica.crash()
    primary.start()
    cluster.run(5000)
    assert primary.node.core.local_copy.is_comparing_data


@pytest.mark.parametrize("lost", [0, 3], ids=["primary", "replica"])
def test_a_node_that_does_not_return_from_a_power_cut_is_replaced(lost):
    cluster = Managed(1, appendfsync="always")
    crash_all(cluster.hosts)
    start_all(host for host in cluster.hosts if host is not cluster.hosts[lost])
    cluster.until(lambda: cluster.layout() == [1, 1, 1], 30_000)
    cluster.until(lambda: "complete again" in cluster.hosts[6].node.core.autopilot.reason, 10_000)
    cluster.assert_keys_kept()


@pytest.mark.parametrize("victim", range(6))
@pytest.mark.ci_cases(2)
def test_the_spare_in_the_dead_members_zone_replaces_it(victim):
    cluster = Managed(spares=3, shards="")
    for host, zone in zip(cluster.hosts, "abcbcaabc", strict=True):
        cluster.configure("availability-zone", zone, [host])
    cluster.configure("cluster-shards", "3")
    cluster.until_stable()
    dead, spares = cluster.hosts[victim], cluster.hosts[6:]
    dead.crash()
    cluster.until(lambda: "complete again" in spares[0].node.core.autopilot.reason, 30_000)
    joined = [each for each in spares if each.node.core.me.is_replica or each.node.core.me.owned]
    assert [each.settings for each in joined] == [dead.settings]


def test_a_primary_can_vote_for_its_successor_while_one_of_three_is_down():
    cluster = Managed(cluster_write_acks="0")
    cluster.hosts[2].crash()
    cluster.hosts[3].call("CLUSTER", "FAILOVER", "FORCE")
    cluster.until(lambda: cluster.hosts[3].core.me.owned, 500)
    cluster.until(lambda: cluster.hosts[5].core.me.owned and all(map(cluster.is_ok, cluster.alive())), 20_000)
    assert cluster.get(KEYS[0]) == KEYS[0].encode()
