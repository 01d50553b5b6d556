"""Tests that the hand-over of a sick primary does no harm if other nodes fail too, on simulated nodes."""

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.cluster.node.lifecycle.sickness import (
    await_owner,
    fail_saves,
    health,
    repair,
    set_priority,
    sharded,
)
from tests.cluster.node.replication.shard import KEY
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import config_set

pytestmark = pytest.mark.slow


def await_pause(cluster):
    cluster.until(lambda: cluster.primary.node.server.paused(writes=True), 3000)


def await_demotion(cluster, host, timeout_ms):
    cluster.until(lambda: host.node.core.me.is_replica, timeout_ms)


@pytest.mark.parametrize("kind", [Unsharded, sharded])
def test_reads_go_on_while_the_election_hangs(kind):
    cluster = kind(cluster_write_acks="1")
    cluster.write()
    fail_saves(cluster, cluster.primary)
    await_pause(cluster)
    for replica in cluster.replicas:
        replica.disk.fault = "read-only"
    for _ in range(4):
        cluster.run(1000)
        assert cluster.primary.call("LLEN", KEY) == 3
        assert cluster.primary.node.server.paused(writes=True)


@pytest.mark.parametrize("kind", [Unsharded, sharded])
@pytest.mark.parametrize("fast", ["yes", "no"])
def test_a_paused_primary_that_misses_its_replacement_serves_no_stale_read(kind, fast):
    cluster = kind(cluster_write_acks="1", cluster_fast_failover=fast)
    cluster.write()
    fail_saves(cluster, cluster.primary)
    epoch = cluster.primary.node.core.current_epoch
    cluster.until(lambda: any(each.node.core.current_epoch > epoch for each in cluster.replicas), 3000)
    cluster.isolate(cluster.primary)
    cluster.until(lambda: cluster.owner() is not cluster.primary, 1000)
    assert cluster.primary.call("LLEN", KEY) == 3
    cluster.until(lambda: cluster.owner().node.core.agreed_in_sync, 8000)
    assert cluster.owner().call("RPUSH", KEY, "new") == 4
    assert cluster.primary.node.core.me.owned
    assert isinstance(cluster.primary.call("LLEN", KEY), ErrorReply)


@pytest.mark.parametrize("kind", [Unsharded, sharded])
def test_a_successor_serves_without_waiting_for_a_periodic_ack(kind):
    cluster = kind(cluster_write_acks="1")
    cluster.write()
    fail_saves(cluster, cluster.primary)
    await_demotion(cluster, cluster.primary, 3000)
    cluster.until(lambda: cluster.owner().node.core.agreed_in_sync, 30)


@pytest.mark.parametrize(("directive", "retries"), [("yes", 4), ("no", 1)])
def test_only_a_primary_retries_a_failed_save_within_half_a_node_timeout(directive, retries):
    cluster = Unsharded(cluster_sick_failover=directive)
    cluster.write()
    fail_saves(cluster, *cluster.hosts)
    config_set(cluster.hosts, "save", "1 1")
    primary, replica = cluster.primary.node.persistence.rdb, cluster.replica.node.persistence.rdb
    before = primary.saves, replica.saves
    cluster.run(7000)
    assert (primary.saves - before[0], replica.saves - before[1]) == (retries, 1)


def test_a_save_that_takes_long_to_fail_is_retried_as_rarely_as_in_redis(monkeypatch):
    cluster = Unsharded()
    world, rdb = cluster.primary.world, cluster.primary.node.persistence.rdb
    ended = rdb._ended
    monkeypatch.setattr(
        rdb, "_ended", lambda *args: world.call_at(world.now_ms() + 300, lambda: ended(*args))
    )
    fail_saves(cluster, *cluster.hosts)
    before = rdb.saves
    cluster.run(7000)
    assert rdb.saves == before + 1


@pytest.mark.parametrize("has_choice", [False, True])
def test_a_replica_on_probation_is_the_last_resort_of_a_primary_that_refuses_writes(has_choice):
    cluster = Unsharded()
    first = cluster.primary
    fail_saves(cluster, first)
    await_demotion(cluster, first, 3000)
    second = cluster.owner()
    (third,) = (each for each in cluster.replicas if each is not second)
    repair(first)
    first.call("BGSAVE")
    set_priority(cluster, first, 1)
    fail_saves(cluster, second, *([] if has_choice else [third]))
    assert health(first) == "recovering"
    await_owner(cluster, [third if has_choice else first], 3000)


def test_a_primary_counts_its_own_vote_only_if_it_can_save_it():
    cluster = Unsharded()
    cluster.run(2000)
    fail_saves(cluster, cluster.primary)
    for host in (cluster.primary, cluster.replica):
        host.disk.fault = "hanging-fsync"
    assert not cluster.simulation.run_until(lambda: cluster.primary.node.server.paused(writes=True), 3000)
    cluster.primary.disk.fault = None
    await_owner(cluster, cluster.replicas[1:], 5000)


def test_a_node_is_sick_as_soon_as_its_save_has_failed():
    cluster = Unsharded()
    host = cluster.replica
    host.call("CONFIG", "SET", "save", "3600 1")
    host.disk.errors.fail("EIO", ["child"])
    cluster.send(host.host, "BGSAVE")
    cluster.until(lambda: host.node.server.save_failed, 2000)
    assert host.node.core.me.health.is_sick


@pytest.mark.parametrize("is_sick_already", [False, True])
def test_a_primary_that_cannot_vote_is_replaced_before_another_one_fails(is_sick_already):
    cluster = sharded(cluster_write_acks="1")
    if is_sick_already:
        fail_saves(cluster, cluster.primary)
    cluster.primary.disk.fault = "read-only"
    cluster.primary.call("CLUSTER", "SAVECONFIG")
    cluster.run(50)
    cluster.hosts[1].crash()
    cluster.until(lambda: any(each.node.core.me.owned for each in cluster.hosts[4::3]), 8000)
    await_owner(cluster, cluster.replicas, 1000)


def test_a_brief_shortage_of_descriptors_causes_no_hand_over():
    cluster = Unsharded()
    client = cluster.client(cluster.primary.host)
    client.call("PING")
    cluster.primary.disk.errors.fail("EMFILE")
    client.call("CLUSTER", "SAVECONFIG")
    cluster.run(500)
    assert cluster.primary.node.server.sickness
    repair(cluster.primary)
    cluster.run(2000)
    assert cluster.owner() is cluster.primary


@pytest.mark.parametrize(
    ("kind", "acks", "directive"), [(sharded, "0", "no"), (sharded, "1", "yes"), (Unsharded, "1", "no")]
)
def test_a_primary_whose_config_save_hangs_is_replaced_after_a_node_timeout(kind, acks, directive):
    cluster = kind(cluster_write_acks=acks, cluster_sick_failover=directive)
    cluster.primary.disk.fault = "hanging-fsync"
    cluster.send(cluster.primary.host, "CLUSTER", "SAVECONFIG")
    cluster.run(2900)
    assert cluster.owner() is cluster.primary
    await_owner(cluster, cluster.replicas, 1000)


def test_no_client_is_paused_while_all_config_saves_hang():
    cluster = Unsharded(cluster_sick_failover="no")
    cluster.run(2000)
    for host in cluster.hosts:
        host.disk.fault = "hanging-fsync"
    cluster.send(cluster.primary.host, "CLUSTER", "SAVECONFIG")
    assert not cluster.simulation.run_until(lambda: cluster.primary.node.server.paused(writes=True), 7000)
    cluster.write()


def test_a_stuck_primary_is_not_paused_until_the_voters_can_save():
    cluster = Unsharded(cluster_script_timeout_ms="500")
    cluster.run(2000)
    for host in cluster.hosts:
        host.disk.fault = "read-only"
    cluster.send(cluster.primary.host, "EVAL", "redis.call('INCR', 'k') while true do os.clock() end", "0")
    assert not cluster.simulation.run_until(lambda: cluster.primary.node.core.is_failing_over, 1500)
    for host in cluster.hosts:
        repair(host)
    await_demotion(cluster, cluster.primary, 3000)


def test_a_primary_whose_config_save_hangs_hands_over_to_slow_disks():
    cluster = Unsharded()
    cluster.run(2000)
    for host in cluster.replicas:
        host.disk.fault, host.disk.slow_ms = "slow", 600
    cluster.primary.disk.fault = "hanging-fsync"
    cluster.send(cluster.primary.host, "CLUSTER", "SAVECONFIG")
    await_demotion(cluster, cluster.primary, 20_000)


def test_a_disk_check_queues_no_save_on_a_stalled_disk():
    cluster = Unsharded(appendonly="yes")
    cluster.run(2000)
    stalled = cluster.primary, cluster.replica
    for host in stalled:
        host.disk.fault = "hanging-fsync"
    cluster.write(1)
    cluster.until(lambda: all(host.node.server.sickness for host in stalled), 8000)
    cluster.run(3000)
    assert all(host.node.core.outbox.is_durable for host in stalled)
    assert not cluster.primary.node.core.is_failing_over


def test_a_disk_check_asks_the_successor_of_a_voter_that_fails_meanwhile():
    cluster = sharded(cluster_write_acks="1", cluster_script_timeout_ms="300", cluster_node_timeout="1000")
    cluster.isolate(cluster.hosts[1])
    cluster.send(cluster.primary.host, "EVAL", "redis.call('INCR', KEYS[1]) while true do end", "1", KEY)
    await_demotion(cluster, cluster.primary, 6000)
