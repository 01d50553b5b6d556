"""Tests for the coordinator and its steps, on whole simulated nodes."""

from __future__ import annotations

from random import Random

import pytest

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.protocol.gossip.autopilot_state import Change, ChangeKind, Shape, StepKind
from starling.tools.sim.history.machines import MAIN, Fleet, Machine
from starling.tools.sim.history.state import self_managing
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.world import SimDisk
from tests.cluster.node.autopilot.managed import Managed
from tests.cluster.node.simulated import crash_all, restart, start_all

pytestmark = pytest.mark.slow


def spares(cluster):
    return [
        host for host in cluster.alive() if not host.node.core.me.owned and not host.node.core.me.is_replica
    ]


def a_replica(cluster):
    return next(host for host in cluster.alive() if host.node.core.me.is_replica)


def test_a_cluster_without_the_directives_has_no_coordinator():
    cluster = Managed(shards="")
    cluster.run(5000)
    for host in cluster.hosts:
        core = host.node.core
        assert (core.autopilot.state, core.management.cluster_id, core.autopilot.term) == ("off", "", 0)
        assert not {"poll", "term-req"} & core.outbox.messages_sent.keys()
    with pytest.raises(CommandRefused, match="not self-managing"):
        cluster.change(ChangeKind.PAUSE)


def test_a_cluster_is_adopted_only_when_all_nodes_have_the_directives():
    cluster = Managed(shards="")
    cluster.configure("cluster-shards", "3", cluster.hosts[:5])
    cluster.run(5000)
    first = cluster.hosts[0].node.core
    assert first.autopilot.reason == "only 5 of 6 nodes have the same cluster-shards and cluster-replicas"
    assert first.management.config.revision == 0
    cluster.configure("cluster-shards", "3")
    cluster.until_stable()
    [cluster_id] = {host.node.core.management.cluster_id for host in cluster.hosts}
    assert len(cluster_id) == 40
    assert not cluster.coordinator().node.core.autopilot.steps_done


def test_the_autopilot_stops_when_no_node_has_the_directives():
    cluster = Managed()
    cluster.configure("cluster-shards", "0")
    cluster.until(lambda: cluster.coordinator() is None, 10_000)
    assert {host.node.core.autopilot.state for host in cluster.hosts} == {"off"}
    cluster.run(5000)
    assert cluster.coordinator() is None


@pytest.mark.parametrize("write_acks", ["0", "1"])
def test_growing_and_shrinking_keeps_the_keys_and_leaves_empty_spares(write_acks):
    cluster = Managed(4, cluster_write_acks=write_acks)
    cluster.scale(5)
    cluster.until_stable()
    assert cluster.layout() == [1] * 5
    cluster.assert_keys_kept()
    cluster.scale(3)
    cluster.until_stable()
    assert cluster.layout() == [1] * 3
    cluster.assert_keys_kept()
    assert [host.node.server.databases[0].stored_count() for host in spares(cluster)] == [0] * 4


def test_a_restart_with_the_old_directives_keeps_the_new_shape():
    cluster = Managed(2)
    cluster.scale(4)
    cluster.until_stable()
    crash_all(cluster.hosts)
    start_all(cluster.hosts)
    cluster.until_stable()
    cluster.run(3000)
    assert cluster.layout() == [1] * 4
    cluster.configure("cluster-replicas", "0", cluster.hosts[1:])
    cluster.configure("cluster-write-acks", "0")
    cluster.run(3000)
    assert cluster.hosts[0].node.core.management.config.shape == Shape(4, 1)
    cluster.configure("cluster-replicas", "0")
    cluster.until(lambda: cluster.layout() == [0] * 4, 60_000)


@pytest.mark.parametrize("kind", [StepKind.ATTACH, StepKind.MOVE])
def test_a_successor_finishes_the_work_of_a_dead_coordinator(kind):
    cluster = Managed(3)
    cluster.coordinator().node.cluster.autopilot.change(
        Change(ChangeKind.SHAPE, Shape(4, 1)), lambda *_: None
    )
    cluster.until(lambda: (step := cluster.open_step()) is not None and step.kind is kind, 30_000)
    first = cluster.coordinator()
    term = first.node.core.autopilot.term
    cluster.configure("cluster-replace-after-ms", "3000")
    first.crash()
    cluster.until(lambda: cluster.layout() == [1] * 4 and cluster.is_stable(), 60_000)
    assert cluster.coordinator().node.core.autopilot.term > term
    assert all(first.node.core.me.node_id not in host.node.core.peers for host in cluster.alive())
    cluster.assert_keys_kept()


def test_a_promoted_replica_inherits_the_record():
    cluster = Managed()
    assert cluster.change(ChangeKind.PAUSE) == ""
    record = cluster.coordinator().node.core.autopilot.agreed_record
    replica = a_replica(cluster).node.core
    assert replica.autopilot.record.version < record.version
    cluster.host_of(replica.me.primary_id).crash()
    cluster.until(lambda: not replica.me.is_replica, 10_000)
    assert replica.autopilot.record.version >= record.version


def test_a_paused_autopilot_repairs_nothing_until_it_is_resumed():
    cluster = Managed(1)
    assert cluster.change(ChangeKind.PAUSE) == ""
    a_replica(cluster).crash()
    cluster.run(8000)
    assert cluster.layout() == [0, 1, 1]
    assert cluster.coordinator().node.core.autopilot.state == "paused"
    assert cluster.change(ChangeKind.RESUME) == ""
    cluster.until(lambda: cluster.layout() == [1] * 3, 5000)


def test_an_impossible_shape_is_refused_and_changes_nothing():
    cluster = Managed()
    assert cluster.change(ChangeKind.SHAPE, Shape(3, 0)).startswith("ERR ")
    assert {host.node.core.management.config.shape for host in cluster.hosts} == {Shape(3, 1)}


def test_a_change_times_out_without_a_majority():
    cluster = Managed()
    survivor = cluster.coordinator()
    crash_all(host for host in cluster.hosts if host is not survivor)
    assert cluster.change(ChangeKind.PAUSE).startswith("UNCERTAIN ")
    autopilot = survivor.node.core.autopilot
    assert (autopilot.state, autopilot.reason) == (
        "no-coordinator",
        "a majority of the primaries is not reachable",
    )
    assert not survivor.node.core.management.config.is_paused


def test_a_released_replica_that_crashes_before_its_files_are_emptied_comes_back_empty(monkeypatch):
    cluster = Managed(1)
    replica = a_replica(cluster)
    assert replica.call("DBSIZE") > 0
    monkeypatch.setattr(replica.node.cluster.autopilot, "delete_obsolete_data", lambda **_: None)
    assert cluster.change(ChangeKind.DRAIN, node_id=replica.node.core.me.node_id) == ""
    cluster.until(lambda: not replica.node.core.me.is_replica, 30_000)
    restart(replica)
    cluster.until_stable()
    assert replica.call("DBSIZE") == 0
    assert not replica.node.core.importing


def test_a_replica_leaves_the_in_sync_set_before_it_is_released():
    cluster = Managed(1)
    replica = a_replica(cluster).node.core
    primary = cluster.host_of(replica.me.primary_id).node.core
    assert cluster.change(ChangeKind.DRAIN, node_id=replica.me.node_id) == ""
    cluster.until(lambda: not replica.me.is_replica, 30_000)
    [other] = primary.agreed_in_sync
    assert other != replica.me.node_id


@pytest.mark.parametrize("way", ["drain", "reset"])
def test_a_replica_that_leaves_its_shard_invalidates_its_clients_caches(way):
    cluster = Managed(1)
    replica = a_replica(cluster)
    client = cluster.client(replica.host)
    client.call("HELLO", "3")
    assert client.call("CLIENT", "TRACKING", "ON") == b"OK"
    if way == "drain":
        assert cluster.change(ChangeKind.DRAIN, node_id=replica.node.core.me.node_id) == ""
    else:
        assert replica.call("CLUSTER", "RESET") == b"OK"
    cluster.until(lambda: not len(replica.node.server.databases[0]), 30_000)
    assert client.call("PING") == [b"invalidate", None]


def test_a_spare_is_not_ready_while_a_shard_needs_it():
    cluster = Managed()
    a_replica(cluster).crash()
    cluster.run(3000)
    spare = cluster.add_host()
    spare.call("CONFIG", "SET", "cluster-shards", "3")
    cluster.hosts[0].call("CLUSTER", "MEET", spare.host, str(PORT))

    def is_ready():
        return not why_not_ready(spare.node.server)

    cluster.until(is_ready, 10_000)
    assert spare.node.core.me.is_replica
    assert spare.node.server.replica_side.link_up


@pytest.mark.parametrize("hostname", ["pod-3", ""])
def test_a_restarted_primary_stops_waiting_for_a_replica_whose_disk_is_lost(hostname):
    cluster = Managed(cluster_replace_after_ms="8000")
    primary, replica = cluster.hosts[0], cluster.hosts[3]
    cluster.configure("cluster-announce-hostname", hostname, [replica])
    cluster.run(500)
    primary.crash()
    replica.crash()
    primary.start()
    cluster.run(4000)
    assert "compare its data" in cluster.coordinator().node.core.autopilot.reason

    replica.disk = SimDisk()
    replica.start()
    cluster.hosts[1].call("CLUSTER", "MEET", replica.host, str(PORT))
    cluster.run(3000)
    assert primary.node.core.local_copy.is_comparing_data == (not hostname)
    cluster.until(lambda: cluster.layout() == [1] * 3 and cluster.is_stable(), 30_000)
    cluster.assert_keys_kept()


def test_a_single_voter_answers_a_change_only_once_it_is_on_disk():
    fleet = Fleet(1, real_defaults=True)
    node = Machine(fleet, MAIN, 0, self_managing([f"n0.{MAIN}"], Shape(1, 0)))
    fleet.until(lambda: node.core.autopilot.state == "stable", 10_000)
    fleet.simulation.run_for(1000)
    node.disk.sync_us = 10_000
    node.call_ok("CLUSTER", "SHAPE", "SET", "SHARDS", "2", "SPREAD", "1")
    node.crash()
    node.disk.cut_power(Random(1))
    node.start()
    assert node.core.management.saved.record.config.shape.shards == 2
