"""Tests for cluster-fast-failover, on simulated nodes with the default node timeout."""

import pytest

from starling.cluster.core.state.promises import Promises
from starling.protocol.resp.types import ErrorReply
from tests.cluster.core.failover.elections.fast_failover import (
    TIMEOUT_MS,
    events,
    fast,
    kill_and_time,
    reject,
)
from tests.cluster.node.endpoints import Raw
from tests.cluster.node.replication.shard import AOF, KEY, Shard

pytestmark = pytest.mark.slow


def has_replica_lease(host):
    core = host.node.core
    return (
        core.votes.records[core.me.node_id].has_replica_lease and not core._components.in_sync.is_proposing()
    )


@pytest.mark.parametrize(("replicas", "acks", "limit_ms"), [(1, 0, 100), (2, 0, 100), (2, 1, 1200)])
def test_each_crash_in_a_row_is_healed_at_once_with_one_election(replicas, acks, limit_ms):
    shard = fast(replicas, acks)
    down_before = len(events(shard, "cluster-fail"))
    for slot, key in [(0, KEY), (16287, "{x}"), (7365, "{c}"), (0, KEY), (0, KEY)]:
        victim = next(host for host in shard.hosts if host.node.core.me.owned >> slot & 1)
        start_ms = shard.simulation.now_ms
        assert kill_and_time(shard, victim, key) < limit_ms
        assert sum(each.at_ms >= start_ms for each in events(shard, "election")) == 1
        shard.run(3000)
        assert not [each for each in events(shard, "cluster-fail")[down_before:] if each.at_ms >= start_ms]
        victim.start()
        shard.until(lambda victim=victim: victim.node.server.replica_side.link_up, 10_000)
        shard.settle()
        shard.run(1500)
    shard.assert_nothing_lost()


@pytest.mark.parametrize("timeout_ms", ["300", "1000"])
def test_the_wait_for_the_old_lease_does_not_count_toward_the_write_acks_timeout(timeout_ms):
    shard = fast(replicas=2, acks=1, cluster_write_acks_timeout_ms=timeout_ms)
    clients = {host: [Raw(shard, host) for _ in range(3)] for host in shard.replicas}
    shard.primary.crash()
    while not (successors := [host for host in clients if host.node.core.me.owned]):
        shard.run(1)
    requests = f"SET {KEY}:a 1", f"EXISTS {KEY}:b", f"EVAL return(redis.call('incr',KEYS[1])) 1 {KEY}:c"
    for client, request in zip(clients[successors[0]], requests, strict=True):
        client.send(request, wait_ms=0)
    assert [client.take(1500) for client in clients[successors[0]]] == [b"+OK\r\n", b":0\r\n", b":1\r\n"]


def test_it_is_off_by_default():
    shard = Shard()
    assert kill_and_time(shard) > 3000


def test_the_replica_with_the_newest_data_wins():
    for lagging in (0, 1):
        shard = fast(replicas=2)
        shard.network.cut([shard.primary.host], [shard.replicas[lagging].host])
        shard.write()
        shard.network.reject([shard.primary.host], [shard.replicas[lagging].host])
        shard.network._cut.clear()
        assert kill_and_time(shard) < 100
        assert shard.owner() is shard.replicas[1 - lagging]


@pytest.mark.parametrize("paused", [0, 1])
def test_a_paused_replica_delays_the_other_only_briefly(paused):
    shard = fast(replicas=2)
    shard.replicas[paused].world.pause()
    assert kill_and_time(shard) < 400


def test_an_unanswered_manual_failover_does_not_delay_the_election():
    shard = fast()
    shard.primary.world.pause()
    assert shard.replica.call("CLUSTER", "FAILOVER") == b"OK"
    shard.run(200)
    assert kill_and_time(shard) < 200


def kill_link(shard):
    assert shard.primary.call("CLIENT", "KILL", "TYPE", "replica") == 1


def pause_without_link(shard):
    shard.primary.world.pause()
    assert shard.replica.call("CLIENT", "KILL", "TYPE", "master") == 1


def reject_replica_and_one_voter(shard):
    others = [shard.replica.host, shard.hosts[1].host]
    shard.network.reject(others, [shard.primary.host])
    shard.network.reject([shard.primary.host], others)


def refuse_tcp_only(shard):
    shard.network.streams = {
        at: it for at, it in shard.network.streams.items() if at[0] != shard.primary.host
    }
    assert shard.replica.call("CLIENT", "KILL", "TYPE", "master") == 1


@pytest.mark.parametrize(
    "fault", [kill_link, pause_without_link, reject_replica_and_one_voter, refuse_tcp_only]
)
def test_a_live_primary_is_not_failed_over(fault):
    shard = fast()
    fault(shard)
    shard.run(TIMEOUT_MS - 2000)
    assert not events(shard, "fail", "election")


def no_replica(shard):
    shard.replica.crash()


def no_failover(shard):
    assert shard.replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes") == b"OK"


def restarted_replica(shard):
    shard.primary.world.pause()
    shard.restart(shard.replica)


@pytest.mark.parametrize("obstacle", [no_replica, no_failover, restarted_replica])
def test_a_primary_that_cannot_be_replaced_at_once_restarts_without_stopping_the_other_shards(obstacle):
    shard = fast(**AOF)
    obstacle(shard)
    shard.primary.crash()
    for _ in range(30):
        shard.run(100)
        assert shard.hosts[2].call("SET", "x", "1") == b"OK"
    assert not events(shard, "fail", "election")


def test_a_replica_outside_the_in_sync_set_causes_no_fail():
    shard = fast(replicas=2, acks=1)
    late, in_sync = shard.replicas
    late.world.pause()
    shard.write()
    in_sync.crash()
    shard.primary.crash()
    late.world.resume()
    shard.run(5000)
    assert not events(shard, "fail", "election")


def test_a_crash_loop_causes_one_election():
    shard = fast()
    for uptime_ms in (10, 50, 300, 1500) * 3:
        shard.restart(shard.primary)
        shard.run(uptime_ms)
    assert len(events(shard, "election")) == 1
    shard.assert_nothing_lost()


def test_the_cluster_is_down_if_the_successor_dies_too_and_serves_when_the_primary_is_back():
    shard = fast(**AOF)
    shard.replica.node.core._components.candidate.receive_vote = lambda *_: None
    shard.primary.crash()
    shard.run(100)
    other = shard.hosts[1].node.core
    assert other.members.failed_primaries
    assert other.is_ok
    shard.run(2000)
    assert not other.is_ok
    shard.replica.crash()
    shard.primary.start()
    shard.until(lambda: other.is_ok, 500)


def test_a_split_vote_between_two_replicas_ends_at_once():
    shard = fast(replicas=2, acks=1, cluster_fast_failover="no")
    shard.primary.crash()
    for replica, voter in zip(shard.replicas, shard.hosts[1:3], strict=True):
        shard.network.cut([replica.host], [voter.host])
    for replica in shard.replicas:
        shard.send(replica.host, "CLUSTER", "FAILOVER", "FORCE")
    shard.run(50)
    assert len(events(shard, "vote")) == 2
    shard.network.heal()
    shard.until(lambda: any(host.node.core.me.owned for host in shard.replicas), 500)


def stale_read_after_a_false_alarm():
    """Returns whether the old primary serves a read after its successor has acknowledged a write."""
    shard = fast(replicas=2, acks=1)
    reject(shard, shard.primary)
    for replica in shard.replicas:
        replica.call("CLIENT", "KILL", "TYPE", "master")
    shard.until(lambda: shard.owner() is not shard.primary, 100)
    start_ms = shard.simulation.now_ms
    while isinstance(shard.owner().call("SET", f"{KEY}:other", "1"), ErrorReply):
        assert shard.simulation.now_ms - start_ms < 1200
    return shard.primary.call("GET", f"{KEY}:other") is None


def test_a_primary_that_only_looks_dead_stops_reading_before_its_successor_writes(monkeypatch):
    assert not stale_read_after_a_false_alarm()
    monkeypatch.setattr(Promises, "replica_lease_ends_ms", lambda _: 0)
    assert stale_read_after_a_false_alarm()


@pytest.mark.parametrize("fault", ["crash", "pause"])
def test_reads_do_not_wait_when_an_in_sync_replica_falls_silent(fault):
    shard = fast(acks=1)
    assert has_replica_lease(shard.primary)
    shard.replica.crash() if fault == "crash" else shard.replica.world.pause()
    for _ in range(300):
        shard.run(10)
        assert shard.primary.node.core.read_lease_ends_ms() > shard.simulation.now_ms
    assert not has_replica_lease(shard.primary)
    shard.replica.start() if fault == "crash" else shard.replica.world.resume()
    shard.until(lambda: has_replica_lease(shard.primary), 5000)


def test_a_successor_waits_for_a_voter_lease():
    shard = fast(replicas=2, acks=1)
    assert shard.primary.call("CONFIG", "SET", "cluster-fast-failover", "no") == b"OK"
    shard.run(100)
    assert not has_replica_lease(shard.primary)
    lease_ms = shard.primary.node.core.read_lease_ends_ms() - shard.simulation.now_ms
    assert kill_and_time(shard) > lease_ms > TIMEOUT_MS // 2


def test_a_planned_failover_does_not_wait_for_the_lease():
    shard = fast(acks=1)
    assert shard.replica.call("CLUSTER", "FAILOVER") == b"OK"
    shard.until(lambda: shard.replica.node.core.agreed_in_sync is not None, 500)
    shard.write()


def test_the_successor_of_a_hung_primary_does_not_wait_for_a_lease_that_has_ended():
    shard = fast(replicas=2, acks=1, cluster_node_timeout="3000")
    shard.primary.world.pause()
    shard.until(lambda: shard.owner() is not shard.primary, 6000)
    start_ms = shard.simulation.now_ms
    shard.write(1)
    assert shard.simulation.now_ms - start_ms < 300
