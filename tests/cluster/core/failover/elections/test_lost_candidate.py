"""Tests that a shard with five voters serves again if its candidate stops during the election."""

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.cluster.node.replication.shard import KEY, Shard
from tests.cluster.node.replication.unsharded import Unsharded

pytestmark = pytest.mark.slow

TIMEOUT_MS = 15_000


def five_voters(is_sharded, acks, seed=1, **settings):
    settings = {
        "cluster_node_timeout": str(TIMEOUT_MS),
        "cluster_fast_failover": "yes",
        "cluster_write_acks": str(acks),
        "hz": "2",
    } | settings
    if is_sharded:
        shard = Shard(5, 2 + acks, seed, **settings)
    else:
        shard = Unsharded(5, seed, cluster_replicas="4", cluster_replace_after_ms="300000", **settings)
    shard.write()
    shard.run(1500)
    return shard


def candidate_after(shard, votes):
    """Kills the primary, and returns the first replica for which this many other nodes have voted."""
    by_id, granted = {host.node.core.me.node_id: host for host in shard.replicas}, []

    def note(host, line):
        if "auth granted to" in line and (candidate := by_id[line.split()[-4]]) is not host:
            granted.append(candidate)

    shard.on_log = note
    shard.primary.crash()
    shard.until(lambda: granted and granted.count(granted[-1]) >= votes, 2 * TIMEOUT_MS)
    shard.on_log = lambda *_: None
    return granted[-1]


def time_to_write(shard, lost):
    """Returns the milliseconds until another node accepts a write. It must have all earlier ones."""
    start_ms = shard.simulation.now_ms
    while True:
        for host in (each for each in shard.alive() if each is not lost and each.node.core.serving[0]):
            if not isinstance(host.call("SET", f"{KEY}:other", "1"), ErrorReply):
                assert shard.held_by(host) == shard.written
                return shard.simulation.now_ms - start_ms
        assert shard.simulation.now_ms - start_ms < 2 * TIMEOUT_MS
        shard.run(50)


all_kinds = pytest.mark.parametrize(("is_sharded", "acks"), [(False, 0), (False, 1), (True, 0), (True, 1)])


@all_kinds
@pytest.mark.ci_cases(2)
def test_a_crashed_candidate_is_passed_over_at_once(is_sharded, acks):
    shard = five_voters(is_sharded, acks)
    candidate = candidate_after(shard, votes=1)
    candidate.crash()
    assert time_to_write(shard, candidate) < 1000 + 1000 * acks


@all_kinds
@pytest.mark.ci_cases(2)
def test_a_suspended_candidate_is_passed_over_and_serves_nothing_when_it_resumes(is_sharded, acks):
    shard = five_voters(is_sharded, acks)
    candidate = candidate_after(shard, votes=1)
    candidate.world.pause()
    assert time_to_write(shard, candidate) < TIMEOUT_MS * 2 // 3
    shard.write()
    # It reads the votes that have arrived meanwhile, and only later hears of the winner.
    served = []
    shard.on_log = lambda *_: served.append(may_serve(candidate))
    candidate.world.resume()
    shard.run(2000)
    assert served
    assert not any(served)
    shard.assert_nothing_lost()


def may_serve(host):
    core = host.node.core
    return core.serving[0] and (not core.settings.write_acks or core._components.in_sync.agreed is not None)


def test_a_restarted_candidate_releases_its_votes():
    shard = five_voters(is_sharded=True, acks=0)
    shard.restart(candidate := candidate_after(shard, votes=1))
    assert time_to_write(shard, candidate) < 1000


def test_without_fast_failover_a_dead_candidate_costs_less_than_a_node_timeout():
    shard = five_voters(is_sharded=False, acks=1, cluster_fast_failover="no")
    candidate = candidate_after(shard, votes=1)
    candidate.crash()
    assert time_to_write(shard, candidate) < TIMEOUT_MS


def test_a_replica_that_has_reported_one_crash_reports_that_of_the_winner_too():
    shard = five_voters(is_sharded=True, acks=0)
    winner = candidate_after(shard, votes=3)
    shard.run(50)
    assert shard.owner() is winner
    winner.crash()
    assert time_to_write(shard, winner) < 1000


def test_the_first_record_of_a_winner_waits_for_the_replicas_of_its_predecessor():
    shard = five_voters(is_sharded=False, acks=1, seed=2, cluster_node_timeout="3000")
    shard.primary.world.pause()
    shard.until(lambda: shard.owner() is not shard.primary, 6000)
    winner = shard.owner()
    shard.until(lambda: winner.node.core.agreed_in_sync, 1000)
    assert winner.node.core.agreed_in_sync != (winner.node.core.me.node_id,)
    winner.crash()
    shard.primary.crash()
    assert time_to_write(shard, winner) < 4000


@pytest.mark.parametrize("seed", range(2))
def test_a_former_primary_that_cannot_win_gives_its_vote_to_the_in_sync_replica(seed):
    shard = Unsharded(seed=seed, cluster_replace_after_ms="300000")
    shard.write()
    shard.isolate(shard.primary)
    shard.send(shard.primary.host, "SET", "unacknowledged", "x" * 10_000)  # Its offset ranks it first.
    shard.until(lambda: any(host.core.agreed_in_sync for host in shard.replicas), 20_000)
    shard.write()
    (successor := shard.owner()).crash()
    shard.network.heal()
    shard.until(lambda: shard.primary.core.peers[successor.node_id].failed, 20_000)
    shard.until(lambda: shard.primary.core.me.is_replica, 20_000)
    shard.until(lambda: any(host.core.me.owned for host in shard.alive()), 2000)
    shard.assert_nothing_lost()
