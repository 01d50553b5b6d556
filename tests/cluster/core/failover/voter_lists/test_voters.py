"""Tests for the voters of an unsharded cluster, on simulated nodes."""

import pytest

from starling.cluster.core.failover.voter_lists.wanted import WantedVoters
from starling.protocol.resp.types import OK, ErrorReply
from starling.tools.sim.nodes.network import Conditions
from starling.tools.sim.nodes.world import SimDisk
from tests.cluster.core.failover.elections.fast_failover import events, kill_and_time, reject
from tests.cluster.node.replication.shard import AOF, KEY
from tests.cluster.node.replication.unsharded import running

pytestmark = pytest.mark.slow


def restart_and_sync(cluster, host):
    host.start()
    cluster.until(lambda: host.node.server.replica_side.link_up, 20_000)
    cluster.settle()
    cluster.run(1500)


@pytest.mark.parametrize(("acks", "limit_ms"), [(0, 100), (1, 1200)])
def test_three_nodes_survive_each_crash_in_a_row(acks, limit_ms):
    cluster = running(cluster_write_acks=str(acks), cluster_node_timeout="15000")
    for _ in range(5):
        victim = cluster.owner()
        assert kill_and_time(cluster) < limit_ms
        cluster.write()
        restart_and_sync(cluster, victim)
    assert len(events(cluster, "election")) <= 5
    assert {*cluster.voters()} == {*cluster.hosts}
    cluster.assert_nothing_lost()


@pytest.mark.parametrize("acks", ["0", "1"])
def test_two_replicas_that_vote_for_themselves_in_one_epoch_do_not_collide_again(acks):
    cluster = running(cluster_write_acks=acks, cluster_fast_failover="no")
    cluster.network.conditions = Conditions(latency_us=5000, jitter_us=0)
    primary_id = cluster.primary.node.core.me.node_id
    cluster.primary.crash()
    cluster.until(
        lambda: all(each.node.core.members.get(primary_id).failed for each in cluster.replicas), 10_000
    )
    cluster.run(50)
    # Both election delays end during the pause.
    for replica in cluster.replicas:
        replica.world.pause()
    cluster.run(1100)
    for replica in cluster.replicas:
        replica.world.resume()
    cluster.until(lambda: any(each.node.core.me.owned for each in cluster.replicas), 500)
    first, second, _ = sorted(each.event.epoch for each in events(cluster, "election"))
    assert first == second


@pytest.mark.parametrize("fast", ["yes", "no"])
def test_a_primary_that_is_cut_off_is_replaced_and_acknowledges_nothing(fast):
    cluster = running(cluster_fast_failover=fast)
    cluster.isolate(cluster.primary)
    cluster.until(lambda: cluster.owner() is not cluster.primary, 6000)
    cluster.until(lambda: cluster.owner().node.core.agreed_in_sync is not None, 1500)
    cluster.write()
    assert isinstance(cluster.primary.call("LLEN", KEY), ErrorReply)
    assert isinstance(cluster.primary.call("RPUSH", KEY, "lost"), ErrorReply)
    cluster.network.heal()
    cluster.until(lambda: cluster.primary.node.core.me.is_replica, 5000)
    cluster.assert_nothing_lost()


def test_a_replica_that_is_cut_off_elects_nobody():
    cluster = running()
    reject(cluster, cluster.replica)
    cluster.run(10_000)
    cluster.write()
    assert not events(cluster, "election")


def test_five_nodes_survive_two_crashes_at_once():
    cluster = running(5, cluster_replicas="4")
    cluster.replica.crash()
    assert kill_and_time(cluster) < 4500
    cluster.write()
    cluster.assert_nothing_lost()


def test_a_planned_failover_needs_only_two_nodes():
    cluster = running()
    cluster.replicas[1].crash()
    cluster.write()
    assert cluster.replica.call("CLUSTER", "FAILOVER") == b"OK"
    cluster.until(lambda: cluster.owner() is cluster.replica, 1000)
    cluster.settle()
    cluster.write()
    cluster.assert_nothing_lost()


def test_a_restarted_primary_without_data_hands_over_although_one_node_is_down():
    cluster = running()
    cluster.replicas[1].crash()
    cluster.write()
    cluster.restart(cluster.primary)
    cluster.until(lambda: cluster.owner() is cluster.replica, 5000)
    cluster.assert_nothing_lost()


def test_all_nodes_restart_at_once():
    cluster = running(**AOF)
    before = cluster.primary.node.core.voters.saved.agreed
    cluster.restart(*cluster.hosts)
    assert all(host.node.core.voters.saved.agreed == before for host in cluster.hosts)
    cluster.settle()
    cluster.write()
    cluster.assert_nothing_lost()


def test_every_member_is_replaced_in_turn():
    cluster = running()
    for _ in range(4):
        victim = cluster.owner()
        kill_and_time(cluster)
        cluster.write()
        victim.disk = SimDisk()
        victim.start()
        cluster.until(lambda: {*cluster.voters()} == {*cluster.hosts}, 30_000)
        cluster.settle()
        cluster.run(1500)
    cluster.assert_nothing_lost()


def test_a_spare_votes_only_once_it_has_replaced_a_member():
    cluster = running(4)
    (spare,) = {*cluster.hosts} - {*cluster.voters()}
    cluster.replica.crash()
    cluster.until(lambda: {*cluster.voters()} == {*cluster.alive()}, 30_000)
    assert spare.node.core.me.is_replica
    cluster.run(1500)
    assert kill_and_time(cluster) < 1200


def test_a_replica_that_is_elected_before_it_is_listed_lists_itself(monkeypatch):
    cluster = running(4)
    (spare,) = (host for host in cluster.hosts if host not in cluster.voters())
    with monkeypatch.context() as frozen:
        frozen.setattr(WantedVoters, "ids", lambda self: self._voters.ids)
        cluster.replica.crash()
        core = cluster.primary.node.core
        cluster.until(lambda: spare.node.core.me.node_id in (core.agreed_in_sync or ()), 20_000)
        assert spare.call("CLUSTER", "FAILOVER", "FORCE") == OK
        cluster.until(lambda: spare.node.core.me.owned, 5000)
    cluster.until(lambda: spare.node.core.voters.include_me, 20_000)
