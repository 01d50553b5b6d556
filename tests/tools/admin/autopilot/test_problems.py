"""Tests that `starling status` says when an operator is needed, and that its commands help."""

from __future__ import annotations

import pytest

from starling.cluster.core.failover.voter_lists.voter_agreement import VoterAgreement
from starling.tools.lib.client.connection import Client
from starling.tools.sim.nodes.aof_damage import damage_aof
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.outages import lose_primary_while_another_shard_is_stopped
from tests.cluster.node.replication.shard import AOF, TIMEOUT_MS, Shard
from tests.support.managed import blank_nodes, core_of, stable_cluster, wait_stable
from tests.tools.admin.autopilot.addresses import FIRST, at
from tests.tools.admin.autopilot.problems import solve, status_of, takeover

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("acks", ["0", "1"])
@pytest.mark.ci_cases(1)
def test_no_operator_is_needed_during_an_ordinary_failover_and_restart(starling, acks):
    shard = Shard(replicas=2, cluster_write_acks=acks, **AOF)
    shard.write()
    shard.primary.crash()
    shard.restart(shard.replica)
    for index in range(40):
        assert not status_of(starling, shard)["problems"]
        shard.run(250)
        if index == 25:
            shard.primary.start()
    assert shard.owner() in shard.replicas


def test_a_replica_that_may_not_fail_over(starling):
    shard = Shard(cluster_replica_no_failover="yes")
    shard.primary.crash()
    assert solve(starling, shard, "no-successor", "cluster-replica-no-failover") == takeover(shard.replica)


def test_data_that_is_too_old(starling):
    shard = Shard()
    lose_primary_while_another_shard_is_stopped(shard)
    assert solve(starling, shard, "no-successor", "too old") == takeover(shard.replica)


def test_a_replica_that_was_not_in_sync_is_preferred_to_an_empty_one(starling):
    shard = Shard(replicas=2, cluster_write_acks="1")
    empty, lagging = shard.replicas
    shard.write()
    shard.isolate(lagging)
    shard.write()
    shard.primary.crash()
    shard.restart(empty)
    shard.network.heal()
    assert solve(starling, shard, "no-successor", "was not in sync") == takeover(lagging)


def test_a_restarted_replica_in_a_self_managing_cluster(starling):
    cluster = stable_cluster(6, replicas=1)
    replica = next(host for host in cluster.hosts if core_of(host).me.is_replica)
    next(host for host in cluster.hosts if host.host == core_of(replica).members.my_primary().host).crash()
    replica.crash()
    replica.start()
    cluster.simulation.run_for(TIMEOUT_MS)
    waited = starling(cluster, f"status {at(replica)} --wait --timeout 20")
    assert "needs an operator" in waited.err
    assert solve(starling, cluster, "no-successor", "has not synced") == takeover(replica)


@pytest.mark.parametrize("has_list", [False, True])
def test_a_voter_whose_candidate_is_gone_with_the_dead_primary(starling, monkeypatch, has_list):
    if not has_list:  # As before the voters have agreed on one.
        monkeypatch.setattr(VoterAgreement, "_must_propose", lambda _: False)
    shard = Shard(replicas=2, cluster_write_acks="1")
    shard.run(3000)
    candidate = shard.hosts[4]
    shard.primary.world.pause()
    assert candidate.call("CLUSTER", "FAILOVER", "FORCE") == b"OK"
    shard.run(10)
    for host in (candidate, shard.primary, shard.replicas[1]):
        host.crash()
    shard.run(20_000)
    if has_list:
        assert shard.owner() is shard.replica
    else:
        assert solve(starling, shard, "no-successor", "may itself have been replaced") == takeover(
            shard.replica
        )


def test_a_shard_that_refuses_writes_and_a_replica_that_could_return_are_named(starling):
    shard = Shard(cluster_write_acks="1")
    shard.replica.world.pause()
    shard.primary.call("SET", "{06S}k", "v")
    shard.run(3 * TIMEOUT_MS)
    (problem,) = status_of(starling, shard, shard.primary)["problems"]
    assert f"{at(shard.primary)} refuses writes" in problem["text"]
    shard.primary.crash()
    shard.run(3 * TIMEOUT_MS)
    (problem,) = status_of(starling, shard)["problems"]
    assert f"Resume or reconnect {at(shard.replica)}" in problem["remedies"][1]["action"]


def test_a_lost_shard(starling, count_setslots):
    sizes = count_setslots(Client)
    shard = Shard()
    shard.primary.crash()
    shard.replica.crash()
    (command,) = solve(starling, shard, "no-successor", f"{at(shard.replica)} is down")
    assert command.endswith("--with-unreachable-primaries")
    assert sum(sizes) <= 4, "each primary gets one request for each new owner"


@pytest.mark.parametrize(("shards", "dead"), [(1, 1), (2, 1), (3, 2), (3, 3)])
@pytest.mark.parametrize("acks", ["0", "1"])
@pytest.mark.ci_cases(4)
def test_no_majority(starling, shards, dead, acks):
    shard = Shard(shards, cluster_write_acks=acks)
    for host in shard.hosts[:dead]:
        host.crash()
    commands = solve(starling, shard, "no-majority", f"{shards - dead} of {shards} primaries")
    assert commands == takeover(*shard.hosts[shards : shards + dead])


def test_no_majority_and_a_lost_shard(starling):
    shard = Shard()
    for host in (shard.primary, shard.replica, shard.hosts[1]):
        host.crash()
    first, second = solve(starling, shard, "no-majority", "1 of 3 primaries")
    assert ([first], second.split()[1]) == (takeover(shard.hosts[4]), "fix")


def test_the_minority_side_of_a_partition_advises_no_takeover(starling):
    shard = Shard()
    shard.isolate(shard.hosts[-1])
    shard.run(4 * TIMEOUT_MS)
    status = status_of(starling, shard)
    assert not status["problems"]
    assert "check the cluster bus" in status["warnings"][-1]


def test_a_restarted_primary_that_waits_for_a_dead_replica(starling):
    shard = Shard(cluster_write_acks="1", appendonly="yes")
    shard.write()
    shard.replica.crash()
    shard.restart(shard.primary)
    assert solve(starling, shard, "waiting-for-replica", at(shard.replica)) == takeover(shard.primary)


def test_a_restarted_primary_whose_replica_has_newer_data_but_may_not_fail_over(starling):
    shard = Shard(cluster_replica_no_failover="yes")
    shard.write()
    shard.restart(shard.primary)
    shard.run(3000)
    assert "waiting-for-replica" in starling(shard, f"check {at(shard.primary)}", code=1).out
    assert solve(starling, shard, "waiting-for-replica", "newer data") == takeover(shard.replica)


@pytest.mark.parametrize(
    ("settings", "cause"),
    [
        ({"requirepass": "PASSWORD", "masterauth": "wrong"}, "rejects the password in masterauth"),
        ({"masterauth": "PASSWORD"}, "has no requirepass"),
    ],
)
@pytest.mark.ci_cases(1)
def test_founding_names_the_reason_why_the_replicas_are_refused(starling, monkeypatch, settings, cause):
    monkeypatch.setenv("REDISCLI_AUTH", "PASSWORD")
    cluster = blank_nodes(6, replicas=1, **settings)
    assert cause in starling(cluster, f"status {FIRST} --wait --timeout 15").err
    shown = starling(cluster, f"status {FIRST}").out
    assert (cause in shown, shown.count("no link")) == (True, 3)
    (problem,) = status_of(starling, cluster)["problems"]
    command = problem["remedies"][0]["command"]
    starling(cluster, command.removeprefix("starling "), code=0)
    wait_stable(cluster)
    assert not status_of(starling, cluster)["problems"]


def test_a_replica_without_a_login_is_explained(starling, monkeypatch):
    monkeypatch.setenv("REDISCLI_AUTH", "PASSWORD")
    shard = Shard()
    for host in shard.hosts:
        assert host.call("ACL", "SETUSER", "default", ">PASSWORD") == b"OK"
    shard.restart(shard.replica)
    shard.run(8000)
    assert "masterauth is not set" in starling(shard, f"status {at(shard.primary)}").out


def test_a_replica_without_the_permission_or_without_a_route_is_explained(starling):
    shard = Shard()
    shard.primary.call("ACL", "SETUSER", "default", "-psync")
    shard.primary.call("CLIENT", "KILL", "TYPE", "replica")
    shard.network.cut([shard.hosts[1].host], [shard.hosts[4].host])
    shard.hosts[4].call("CLIENT", "KILL", "TYPE", "master")
    shard.run(8000)
    status = status_of(starling, shard)
    assert "may not replicate" in status["problems"][0]["text"]
    assert f"can reach {shard.hosts[1].host}:{PORT}" in status["warnings"][0]


def test_shards_keep_their_numbers_through_failovers(starling):
    shard = Shard()

    def numbers():
        rows = [line.split() for line in starling(shard, f"status {FIRST}").out.splitlines()]
        shards = {at(host): index % 3 for index, host in enumerate(shard.hosts)}
        return {row[0]: shards[row[1]] for row in rows if "primary" in row}

    before = numbers()
    starling(shard, f"failover {at(shard.replica)}", code=0)
    shard.settle()
    assert (numbers(), len(before)) == (before, 3)


def test_status_and_rebalance_agree_about_the_sizes(starling):
    cluster = stable_cluster(3, cluster_balance="off")
    for number in range(60):
        cluster.set(f"{{a}}{number}", "x" * (300_000 if number == 30 else 10))
        cluster.set(f"{number}", "x")
    lines = starling(cluster, f"status {FIRST}").out.splitlines()
    sizes = {row[1]: " ".join(row[-3:-1]) for row in map(str.split, lines) if "primary" in row}
    plan = starling(cluster, f"rebalance {FIRST} --by memory --dry-run").out.splitlines()
    assert len(sizes) == 3
    for address, size in sizes.items():
        assert f"({size} now" in next(line for line in plan if line.startswith(address))
    assert 300_000 < sum(each["data_bytes"] for each in status_of(starling, cluster)["members"]) < 340_000


def test_a_copy_that_stays_out_reports_only_that(starling):
    shard = Shard(1)
    shard.run(1000)
    copy = shard.start_copy(shard.replica.copy_directory())
    shard.run(2 * TIMEOUT_MS)
    assert [each["kind"] for each in status_of(starling, shard, copy)["problems"]] == ["id-in-use"]
    copy.crash()
    assert not status_of(starling, shard, shard.primary)["problems"]


def test_either_copy_can_be_chosen_after_an_edit_of_the_aof(starling):
    shard = Shard(1, **AOF)
    shard.write()
    shard.primary.call("FLUSHALL")
    shard.run(100)
    shard.primary.crash()
    assert damage_aof(shard.primary, "delete-command")
    shard.primary.start()
    shard.run(TIMEOUT_MS)
    (problem,) = status_of(starling, shard)["problems"]
    assert [each["command"] for each in problem["remedies"]] == takeover(shard.primary, shard.replica)
