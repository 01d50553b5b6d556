"""Tests of who votes while a cluster grows and shrinks, on simulated nodes."""

import pytest

from starling.protocol.resp.types import OK, ErrorReply
from starling.tools.sim.nodes.network import Conditions
from tests.cluster.node.replication.shard import KEY, Shard
from tests.cluster.node.replication.unsharded import running
from tests.support.managed import wait_stable

pytestmark = pytest.mark.slow


def scale(cluster, shards, replicas):
    wait_stable(cluster)
    spread = ("SPREAD", "all") if shards > 1 else ()
    shape = "SHARDS", str(shards), "REPLICAS", str(replicas), *spread
    assert cluster.owner().call("CLUSTER", "SHAPE", "SET", *shape) == OK
    cluster.until(lambda: len(cluster.owner().core.members.primary_ids) == shards, 120_000)
    cluster.run(1500)
    wait_stable(cluster)


def home_shard(cluster):
    home = cluster.owner()
    return {home, *(each for each in cluster.alive() if each.core.me.primary_id == home.node_id)}


def primaries(cluster):
    return {each for each in cluster.alive() if each.core.me.owned}


def two_shards(count=4, replicas=1, **settings):
    cluster = running(count, cluster_write_acks="auto", **settings)
    scale(cluster, 2, replicas)
    return cluster


@pytest.mark.parametrize("acks", ["auto", "0"])
def test_members_vote_below_three_shards_and_primaries_from_there(acks):
    cluster = running(6, cluster_write_acks=acks)
    for shards, replicas, count in ((2, 2, 5), (2, 1, 3), (3, 1, 3), (2, 1, 3), (1, 2, 3)):
        scale(cluster, shards, replicas)
        voters = {*cluster.voters()}
        assert len(voters) == count
        assert voters == primaries(cluster) if shards == 3 else voters >= home_shard(cluster)
        assert len({each.core.voters.saved.agreed for each in cluster.hosts}) == 1
        assert not any(b" voters " in each.disk.contents["nodes.conf"] for each in cluster.hosts)
        cluster.write()
    assert cluster.held_by(cluster.owner()) == cluster.written


def test_two_shards_survive_the_loss_of_each_node():
    cluster = two_shards()
    for victim in cluster.hosts:
        victim.crash()
        cluster.run(6000)
        assert len(primaries(cluster)) == 2
        assert all(each.core.is_ok and each.core.agreed_in_sync for each in primaries(cluster))
        cluster.write()
        victim.start()
        cluster.settle()
        wait_stable(cluster)
    assert cluster.held_by(cluster.owner()) == cluster.written


def test_the_home_shard_outlasts_the_other_of_two():
    cluster = two_shards(cluster_require_full_coverage="no")
    for victim in {*cluster.hosts} - home_shard(cluster):
        victim.crash()
    cluster.run(10_000)
    cluster.write()
    assert cluster.held_by(cluster.owner()) == cluster.written


@pytest.mark.parametrize("shards", [1, 2])
def test_a_takeover_does_not_make_a_primary_its_own_majority_later(shards):
    cluster = two_shards() if shards == 2 else running(cluster_write_acks="auto")
    (successor, *_) = sorted(home_shard(cluster) - {cluster.owner()}, key=lambda each: each.host)
    assert successor.call("CLUSTER", "FAILOVER", "TAKEOVER") == OK
    cluster.run(3000)
    cluster.settle()
    voters = successor.core.voters.saved.agreed
    cluster.isolate(successor)
    cluster.run(10_000)
    assert successor.core.voters.saved.agreed == voters
    assert isinstance(successor.call("RPUSH", KEY, "lost"), ErrorReply)


def test_a_takeover_revives_the_other_shard_after_the_loss_of_the_home_shard():
    cluster = two_shards(cluster_require_full_coverage="no")
    (survivor,) = primaries(cluster) - {cluster.owner()}
    for victim in home_shard(cluster):
        victim.crash()
    cluster.run(10_000)
    assert isinstance(survivor.call("SET", "foo", "1"), ErrorReply)
    assert survivor.call("CLUSTER", "FAILOVER", "TAKEOVER") == OK
    cluster.run(10_000)
    assert survivor.call("SET", "foo", "1") == OK


def test_a_voter_of_the_other_shard_loses_its_vote_before_it_is_released():
    cluster = two_shards(7, 2)
    leaving = next(each for each in cluster.voters() if each not in home_shard(cluster) | primaries(cluster))
    assert leaving.call("CLUSTER", "DRAIN", leaving.node_id) == OK
    cluster.until(lambda: leaving.core.management.saved.is_released, 30_000)
    assert leaving not in cluster.voters()
    wait_stable(cluster)
    assert len(cluster.voters()) == 5


@pytest.mark.parametrize("acks", ["auto", "0"])
def test_two_shards_that_begin_to_manage_themselves_are_stable_once_members_vote(acks):
    cluster = Shard(2, cluster_write_acks=acks)
    assert {*cluster.primary.core.voters.ids} == {each.node_id for each in primaries(cluster)}
    for host in cluster.hosts:
        host.call_ok("CONFIG", "SET", "cluster-shards", "2")
    cluster.until(lambda: cluster.primary.core.autopilot.state == "stable", 60_000)
    assert len(cluster.primary.core.voters.ids) == 3
    wait_stable(cluster)
    cluster.primary.crash()
    cluster.until(lambda: cluster.replica.core.me.owned, 10_000)


@pytest.mark.parametrize("delay_ms", [2, 6, 10])
def test_one_of_two_voters_stops_serving_once_it_has_voted_for_its_successor(delay_ms):
    cluster = running(
        2, cluster_replicas="1", cluster_write_acks="0", cluster_seeds="10.0.0.1:7000 10.0.0.2:7000"
    )
    primary = cluster.primary
    cluster.network.conditions = Conditions(latency_us=5000, jitter_us=0)
    assert cluster.replica.call("CLUSTER", "FAILOVER") == OK
    cluster.until(lambda: primary.core.me.voted_epoch > primary.core.me.config_epoch, 3000)
    cluster.run(delay_ms)
    cluster.isolate(primary)
    cluster.run(20_000)
    assert not (primary.core.me.owned and primary.core.is_ok)


def test_a_new_member_follows_the_others_after_the_autopilot_was_turned_off():
    cluster = Shard(2, cluster_write_acks="auto")
    for shards, state in (("2", "stable"), ("0", "off")):
        for host in cluster.hosts:
            host.call_ok("CONFIG", "SET", "cluster-shards", shards)
        cluster.until(lambda: {each.core.autopilot.state for each in cluster.hosts} == {state}, 60_000)  # noqa: B023
    new = cluster.add_host()
    new.call_ok("CLUSTER", "MEET", cluster.primary.host, "7000")
    cluster.until(lambda: len(new.core.members.primary_ids) == 2 and new.core.management.cluster_id, 10_000)
    assert not new.core.voters.include_replicas


def test_the_home_shard_gets_a_list_after_the_other_shards_are_forgotten():
    cluster = running(6, cluster_write_acks="auto")
    wait_stable(cluster)
    cluster.owner().call_ok("CLUSTER", "SHAPE", "SET", "SHARDS", "3", "REPLICAS", "1", "SPREAD", "1")
    cluster.until(lambda: len(primaries(cluster)) == 3, 120_000)
    cluster.run(1500)
    wait_stable(cluster)
    home = home_shard(cluster)
    lost = sorted((each for each in cluster.hosts if each not in home), key=lambda each: each.core.me.owned)
    ids = [each.node_id for each in lost]
    for host in lost:
        host.crash()
    cluster.run(10_000)
    for node_id in ids:
        for host in home:
            host.call_ok("CLUSTER", "FORGET", node_id)
    cluster.until(
        lambda: {*cluster.owner().core.voters.saved.agreed.ids} == {it.node_id for it in home}, 15_000
    )
