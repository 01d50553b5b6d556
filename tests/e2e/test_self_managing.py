"""Takes self-managing clusters of real processes through their life, while a client writes.

At cluster-write-acks 1, a shard without an in-sync replica refuses writes. The tests therefore allow errors,
but no acknowledged write may be lost.
"""

from __future__ import annotations

import pytest

from starling.tools.lib.nodes.topology import view
from tests.e2e.cluster import RunningCluster
from tests.e2e.load import Appender
from tests.e2e.managed import OPTIONS, ManagedView, SeededCluster, directives, phase
from tests.e2e.subcommands import INTERVAL_S, run

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]


def slots_by_shard(cluster):
    """Returns each shard's slots, whichever of its nodes is the primary."""
    return {frozenset(one.slots) for one in view(cluster.client(cluster.port)) if one.slots}


def assert_even(status):
    sizes = [one.slots for one in status.members if one.slots]
    assert sum(sizes) == 16384
    assert max(sizes) < 1.1 * 16384 / len(sizes)


def test_ten_nodes_form_grow_shrink_and_replace_a_killed_node(tmp_path, by_tls):
    with SeededCluster(tmp_path, 10, tls=by_tls, **{"cluster-replace-after-ms": "3000"}) as cluster:
        with phase("form three shards"):
            founded = cluster.wait_for_shape(3, spares=4)
            cluster.wait_until_ok()
        with Appender(cluster, INTERVAL_S) as writer:
            writer.wait_for_writes(100)
            for shards in (5, 3):
                with phase(f"scale to {shards} shards", writer):
                    run(cluster, "scale", "--shards", str(shards), "--wait")
                    status = cluster.wait_for_shape(shards, spares=10 - 2 * shards)
                assert_even(status)
            killed = status.member(status.coordinator)
            with phase("replace the killed coordinator", writer):
                cluster.kill(killed.port)
                status = cluster.wait_for_shape(3, spares=3)
        assert status.member(killed.id) is None
        assert status.cluster_id == founded.cluster_id != ""
        assert writer.lost() == []
        for spare in (one for one in status.members if one.role == "spare"):
            assert "keys=" not in cluster.client(spare.port).text("INFO", "keyspace")


def test_pause_drain_and_a_rolling_restart(tmp_path, by_tls):
    with SeededCluster(tmp_path, 7, tls=by_tls) as cluster:
        status = cluster.wait_for_shape(3, spares=1)
        cluster.wait_until_ok()
        ids, slots = {one.id for one in status.members}, slots_by_shard(cluster)
        drained = next(one for one in status.members if one.slots)
        with Appender(cluster, INTERVAL_S) as writer:
            with phase("drain while paused", writer):
                run(cluster, "pause")
                run(cluster, "drain", drained.id, "--no-wait")
                status = cluster.wait_for_status("the drain", lambda one: one.drained and one.is_current)
                assert (status.state, status.step) == ("paused", None)
                assert status.member(drained.id).role != "spare"
            with phase("resume and drain a primary", writer):
                run(cluster, "resume")
                run(cluster, "status", "--wait")
                assert cluster.wait_for_shape(3, spares=1).member(drained.id).role == "spare"
            with phase("rolling restart", writer):
                for port in cluster.running_ports():
                    cluster.terminate(port)
                    cluster.restart(port)
                    cluster.wait_until_ok()
                    status = cluster.wait_for_shape(3, spares=1)
                    writer.wait_for_writes(10)
        assert ({one.id for one in status.members}, status.drained) == (ids, (drained.id,))
        assert slots_by_shard(cluster) == slots
        assert writer.lost() == []


class HandMadeCluster(ManagedView, RunningCluster):
    """A cluster that admin commands have formed."""


def test_a_hand_made_cluster_is_adopted_during_a_rolling_restart(tmp_path, by_tls):
    options = {**OPTIONS, "appendonly": "yes", "shutdown-on-sigterm": "failover"}
    with HandMadeCluster(tmp_path / "cluster", tls=by_tls, **options) as cluster:
        members, slots = view(cluster.client(cluster.port)), slots_by_shard(cluster)
        added = [f"{name} {value}" for name, value in directives(cluster.port).items()]
        with Appender(cluster, INTERVAL_S) as writer:
            with phase("restart and adopt", writer):
                for member in sorted(members, key=lambda one: one.is_primary):
                    port = member.address[1]
                    assert not cluster.status().revision, "adopted before all nodes have the directives"
                    cluster.terminate(port)
                    cluster.node_dir(port).add_config(*added)
                    cluster.restart(port)
                    cluster.wait_until_ok()
                    writer.wait_for_writes(10)
                status = cluster.wait_for_shape(3, spares=0)
            assert {one.id for one in status.members} == {one.id for one in members}
            assert slots_by_shard(cluster) == slots
            run(cluster, "scale", "--shards", "4")
            cluster.wait_for_status("the reason", lambda one: "2 more nodes" in one.reason)
        assert status.cluster_id
        assert writer.lost() == []
