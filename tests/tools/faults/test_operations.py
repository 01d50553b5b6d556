"""Tests `starling chaos` on real nodes: its list, counter and lock clients, and admin steps such as
reshard.
"""

from __future__ import annotations

import pytest

from starling.tools.chaos.run import Run
from starling.tools.faults import workload
from starling.tools.faults.player import Player
from starling.tools.faults.scenario import read_scenario
from starling.tools.lib.client.connection import NO_AUTH
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.topology import view
from starling.tools.testing.existing import ExistingCluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


def play(cluster, *rounds):
    output = []
    run = Run(cluster, output.append, is_lenient=False)
    run.play([read_scenario([*lines, "heal"]) for lines in rounds])
    assert run.report.is_good, (run.report, output)
    return run.report, "\n".join(output)


def test_workload_detects_lost_and_unreachable_keys(starling_cluster, monkeypatch):
    owner = starling_cluster.primary_of("{06S}")
    other = next(node for node in starling_cluster.primaries() if node is not owner)
    clients = workload.Workload(starling_cluster, lambda: [0])

    def lists():
        return [key for key in owner.admin.call("CLUSTER", "GETKEYSINSLOT", 0, 99) if key.endswith(b":list")]

    with clients.running():
        until("a list", lambda: lists())
    assert clients.acknowledged
    assert clients.check() == []
    key = lists()[0]
    owner.admin.call("LPOP", key)
    assert {(kind, name) for kind, name, _ in clients.check()} == {("lost", key.decode())}
    # The target is not importing the slot, so it redirects clients back to the source.
    monkeypatch.setattr(workload, "_REACHABLE_S", 0)
    owner.admin.call("DEL", key)
    owner.admin.call("CLUSTER", "SETSLOT", 0, "MIGRATING", view(other.admin)[0].id)
    assert ("unreachable", key.decode()) in {(kind, name) for kind, name, _ in clients.check()}


def test_slots_that_move_during_a_fault_are_counted(fresh_starling_cluster):
    report, output = play(
        fresh_starling_cluster,
        ["redis-cli-reshard 2 primary-of {06S}"],
        ["restart replica-of {06S}", "wait-ok", "reshard 2 primary-of {06S}", "wait-open", "interrupt"],
    )
    assert "reshard finished" in output
    assert report.slots_moved == 2 + report.slots_moved_during_faults
    assert report.slots_moved_during_faults > 0


def test_nodes_join_leave_and_lose_their_files(fresh_starling_cluster):
    cluster = fresh_starling_cluster
    replica = cluster.replicas_of("a")[0]
    old_id = view(replica.admin)[0].id
    _, output = play(
        cluster,
        ["join primary-of a"],
        ["leave"],
        ["lose-folder replica-of a", "restart-with appendonly=yes replica-of b"],
    )
    assert "add-node finished" in output
    assert "del-node finished" in output
    members = view(replica.admin)
    assert len(members) == len(cluster.nodes) == 9
    assert old_id not in {member.id for member in members}
    assert replica in cluster.replicas_of("a")
    assert cluster.replicas_of("b")[0].admin.call("CONFIG", "GET", "appendonly")[1] == b"yes"


@pytest.mark.parametrize(
    "line",
    ["lose-data node 1", "lose-folder node 1", "restart-with dir=x node 1", "join node 1", "leave", "trim"],
)
def test_destructive_steps_are_rejected_on_an_existing_cluster(starling_cluster, line):
    borrowed = ExistingCluster(NO_AUTH)
    borrowed.nodes = list(starling_cluster.nodes)
    with pytest.raises(AdminError, match="only in a cluster that was started for this"):
        Player(borrowed, print).play(read_scenario([line])[0], None)
    assert all(node.is_running for node in starling_cluster.nodes)


@pytest.mark.starling(replicas=1, write_acks=1)
def test_only_replica_of_a_shard_can_be_wiped_with_write_acks(fresh_starling_cluster):
    play(fresh_starling_cluster, ["lose-folder replica-of a"])
    assert len(fresh_starling_cluster.replicas_of("a")) == 1
