"""Tests for the autopilot and the admin commands of an unsharded cluster, on simulated nodes."""

import pytest

from starling.protocol.resp.types import ErrorReply
from starling.tools.lib.health.autopilot_status import parse_status
from starling.tools.sim.nodes.world import SimDisk
from tests.cluster.node.autopilot.stability import stable, until_stable
from tests.cluster.node.replication.shard import KEY
from tests.support.managed import id_of

pytestmark = pytest.mark.slow


def test_three_voters_become_five_and_three_again():
    cluster = stable(5)

    def has_voters(count):
        voters = {*cluster.voters()}
        assert all(each.node.core.me.is_replica or each is cluster.primary for each in voters)
        return len(voters) == count

    for replicas in (4, 2):
        assert cluster.replica.call("CLUSTER", "SHAPE", "SET", "REPLICAS", str(replicas)) == b"OK"
        cluster.until(lambda: has_voters(replicas + 1), 10_000)  # noqa: B023
        until_stable(cluster)
        cluster.write()


def test_a_drained_primary_loses_its_vote_before_it_may_be_stopped():
    cluster = stable(4)
    old = cluster.primary.node.core
    assert cluster.replica.call("CLUSTER", "DRAIN", id_of(cluster.primary)) == b"OK"
    cluster.until(lambda: old.management.saved.is_released, 20_000)
    assert {*cluster.voters()} == {*cluster.hosts} - {cluster.primary}
    cluster.primary.crash()
    cluster.run(1500)
    cluster.owner().crash()
    cluster.until(lambda: any(each.node.core.me.owned for each in cluster.alive()), 10_000)
    assert cluster.held_by(cluster.owner()) == cluster.written


def test_a_drain_waits_for_a_spare():
    cluster = stable()
    assert cluster.primary.call("CLUSTER", "DRAIN", id_of(cluster.replica)) == b"OK"
    cluster.run(2000)
    assert cluster.primary.node.core.autopilot.reason == "needs 1 more node"
    assert {*cluster.voters()} == {*cluster.hosts}


def test_a_new_voter_gets_the_autopilots_record_with_the_list():
    cluster = stable(4)
    (spare,) = {*cluster.hosts} - {*cluster.voters()}
    assert spare.call("CLUSTER", "AUTOPILOT", "PAUSE") == b"OK"
    assert spare.call("CLUSTER", "REPLICATE", id_of(cluster.primary)) == b"OK"
    cluster.until(lambda: spare.node.core.voters.include_me, 3000)
    assert spare.node.core.autopilot.record.config.is_paused


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("SHAPE SET SHARDS 3", "no database is spread"),
        ("SHAPE SET SHARDS 2 REPLICAS 2", "no database is spread"),
        ("SHAPE SET SPREAD 1", "needs at least two shards"),
        ("SHAPE SET SHARDS 2 SPREAD 16", "not all nodes have database 16"),
        ("SHAPE SET REPLICAS 0", "cluster-write-acks is 1"),
        ("ADDSLOTS 1", "always owns all slots"),
        ("DELSLOTS 1", "always owns all slots"),
        ("DELSLOTSRANGE 1 5", "always owns all slots"),
        ("BUMPEPOCH", "only a failover"),
        ("FORGET {replica}", "Use CLUSTER DRAIN"),
        ("RESET", "is a voter"),
        ("REPLICATE {spare}", "only the primary can have replicas"),
    ],
)
def test_commands_that_would_break_the_shard_are_refused(unchanged, line, reason):
    (spare,) = {*unchanged.hosts} - {*unchanged.voters()}
    line = line.format(replica=id_of(unchanged.replicas[1]), spare=id_of(spare))
    assert reason in unchanged.replica.call("CLUSTER", *line.split()).decode()


@pytest.fixture(scope="module")
def unchanged():
    return stable(4)


def test_cluster_info_and_the_status_name_the_voters(unchanged):
    ids = sorted(map(id_of, unchanged.voters()))
    assert unchanged.replica.call("CLUSTER", "SHAPE", "SET", "SHARDS", "1") == b"OK"
    lines = unchanged.replica.call("CLUSTER", "INFO").decode().splitlines()
    wanted = ["cluster_unsharded:1", "cluster_voters:3", "cluster_voters_reachable:3"]
    assert {*wanted, f"cluster_voter_ids:{' '.join(ids)}"} <= {*lines}
    status = parse_status(unchanged.replica.call("CLUSTER", "AUTOPILOT", "STATUS"))
    assert (status.voters, status.warnings) == (tuple(ids), ())


def test_a_voter_that_is_reset_replaces_itself():
    cluster = stable()
    assert cluster.replica.call("CLUSTER", "RESET", "HARD") == b"OK"
    cluster.until(lambda: {*cluster.voters()} == {*cluster.hosts}, 30_000)
    cluster.assert_nothing_lost()


@pytest.mark.parametrize(("role", "restarts"), [("primary", False), ("primary", True), ("replica", True)])
def test_a_takeover_revives_a_cluster_that_has_lost_most_of_its_voters(role, restarts):
    cluster = stable(appendonly="yes", appendfsync="always")
    survivor = getattr(cluster, role)
    for host in cluster.hosts:
        if host is not survivor:
            host.crash()
            host.disk = SimDisk()
            host.start()
    if restarts:
        cluster.restart(survivor)
    cluster.run(10_000)
    assert isinstance(survivor.call("LLEN", KEY), ErrorReply)
    assert survivor.node.core.autopilot.reason == "a majority of the voters is not reachable"
    assert survivor.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    cluster.until(lambda: {*cluster.voters()} == {*cluster.hosts}, 30_000)
    cluster.settle()
    cluster.write()
    cluster.assert_nothing_lost()


def test_a_takeover_attaches_a_spare_while_the_lost_voters_stay_dead():
    cluster = stable(4, cluster_write_acks="1")
    survivor = cluster.primary
    for host in [each for each in cluster.voters() if each is not survivor]:
        host.crash()
    cluster.run(10_000)
    assert survivor.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    core = survivor.node.core
    (spare,) = (each.node.core.me.node_id for each in cluster.alive() if each is not survivor)
    cluster.until(lambda: core.is_ok and spare in (core.agreed_in_sync or ()), 60_000)
    cluster.write()


def test_a_takeover_keeps_the_voters_while_they_have_a_majority():
    cluster = stable()
    assert b"to a replica" in cluster.primary.call("CLUSTER", "FAILOVER", "TAKEOVER")
    assert cluster.replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    cluster.run(1000)
    assert cluster.owner() is cluster.replica
    assert {*cluster.voters()} == {*cluster.hosts}
    cluster.assert_nothing_lost()
