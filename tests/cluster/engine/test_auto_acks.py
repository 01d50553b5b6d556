"""Tests `cluster-write-acks auto`, which waits for all in-sync replicas, however few there are."""

from __future__ import annotations

import random

import pytest

from starling.tools.sim.nodes.network import Conditions
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard, is_down
from tests.cluster.node.simulated import (
    Cluster,
    config_set,
    crash_all,
    info_fields,
    is_error,
    owns_slots,
    power_off,
    set_fault,
    start_all,
)

pytestmark = pytest.mark.slow
DEFAULTS = {"real_defaults": True}


def formed(shards=3, replicas=1, **settings):
    shard = Shard(shards, replicas, **DEFAULTS | settings)
    shard.until(lambda: in_sync(shard.primary) == {*shard.replicas}, TIMEOUT_MS)
    shard.write()
    return shard


def in_sync(host):
    ids = host.node.core.agreed_in_sync or ()
    return {each for each in host._cluster.hosts if each is not host and each.node_id in ids}


def cluster_info(host):
    return info_fields(host.call("CLUSTER", "INFO"))


def timed_write(shard):
    began_us = shard.simulation.now_us
    shard.write(1)
    return (shard.simulation.now_us - began_us) // 1000 - 50


def take_over(shard, host, timeout_ms=5 * TIMEOUT_MS):
    shard.until(lambda: owns_slots(host) and shard.is_ok(host), timeout_ms)


@pytest.mark.parametrize("shards", [1, 2, 3])
def test_a_primary_without_replicas_answers_at_once_and_keeps_its_writes(shards):
    cluster = Cluster(1, shards, **DEFAULTS)
    cluster.form(shards)
    primary = cluster.hosts[0]
    assert primary.call("RPUSH", KEY, "a") == 1
    began_us = cluster.simulation.now_us
    assert [primary.call("RPUSH", KEY, "b") for _ in range(10)] == [*range(2, 12)]
    assert cluster.simulation.now_us - began_us < 100_000
    assert info_fields(primary.call("INFO", "replication"))["write_acks"] == "auto"
    power_off(cluster.hosts, random.Random(1))
    start_all(cluster.hosts)
    cluster.until(lambda: primary.call("LLEN", KEY) == 11, 5000)
    assert primary.call("RPUSH", KEY, "c") == 12


def lone_primary(*, is_cut_off, **options):
    """Returns a primary without replicas that has one element in KEY, and its cluster."""
    cluster = Cluster(1, 3, cluster_node_timeout=str(TIMEOUT_MS), **DEFAULTS | options)
    cluster.form(3)
    primary, *others = cluster.hosts
    assert primary.call("RPUSH", KEY, "a") == 1
    if is_cut_off:
        cluster.network.cut([primary.host], [each.host for each in others])
        cluster.until(lambda: primary.core.read_lease_ends_ms() < cluster.simulation.now_ms, 2 * TIMEOUT_MS)
    return primary, cluster


def test_a_write_that_fails_on_a_primary_without_replicas_may_have_been_applied():
    primary, _ = lone_primary(is_cut_off=False)
    set_fault([primary], "full")
    assert b"may have been applied" in primary.call("RPUSH", KEY, "b")


@pytest.mark.parametrize("options", [{"appendonly": "no"}, {"appendfsync": "everysec"}], ids=str)
@pytest.mark.parametrize(
    "argv", [("RPUSH", KEY, "b"), ("EVAL", "return redis.call('RPUSH', KEYS[1], 'b')", "1", KEY)], ids=len
)
def test_a_primary_without_replicas_and_read_lease_does_not_deny_a_write_that_it_applied(argv, options):
    primary, _ = lone_primary(is_cut_off=True, **options)
    assert b"may have been applied" in primary.call(*argv)


@pytest.mark.parametrize("options", [{}, {"appendonly": "no"}], ids=str)
def test_an_aborted_transaction_needs_no_read_lease(options):
    primary, cluster = lone_primary(is_cut_off=True, **options)
    client = Connection(cluster, primary)
    assert client.call("EXEC") == b"ERR EXEC without MULTI"
    assert client.pipeline(("MULTI",), ("RPUSH", KEY), ("EXEC",))[-1].startswith(b"EXECABORT")


def test_a_durable_write_on_a_primary_without_replicas_needs_no_read_lease():
    """No replica is in sync, so none can be elected."""
    primary, cluster = lone_primary(is_cut_off=True)
    assert primary.call("RPUSH", KEY, "b") == 2
    cluster.network.heal()
    cluster.until(lambda: primary.call("LRANGE", KEY, "0", "-1") == [b"a", b"b"], 4 * TIMEOUT_MS)


def test_the_first_write_waits_for_the_voters_of_a_new_cluster_with_slow_disks():
    cluster = Cluster(1, 5, cluster_node_timeout="1000", **DEFAULTS)
    set_fault(cluster.hosts, "slow", 300)
    cluster.form(5)
    client = Connection(cluster, cluster.hosts[0])
    client.send("RPUSH", KEY, "a")
    cluster.until(lambda: client.replies, 60_000)
    assert client.replies == [1]


@pytest.mark.parametrize("shards", [1, 2, 3])
def test_a_dead_replica_leaves_the_set_at_once_and_joins_again(shards):
    shard = formed(shards)
    shard.replica.crash()
    assert timed_write(shard) < 300
    assert not in_sync(shard.primary)
    shard.replica.start()
    shard.until(lambda: in_sync(shard.primary) == {shard.replica}, 5000)
    shard.assert_nothing_lost()


@pytest.mark.parametrize("fast", ["yes", "no"])
def test_a_silent_replica_causes_a_pause_of_a_second_and_no_error(fast):
    shard = formed(cluster_fast_failover=fast)
    shard.replica.world.pause()
    assert 1000 <= timed_write(shard) < 1400
    assert timed_write(shard) < 50
    assert shard.primary.call("LLEN", KEY) == len(shard.written)


def test_no_write_fails_while_a_silent_replica_leaves_although_the_node_timeout_is_short():
    shard = formed(cluster_node_timeout="500")
    shard.replica.world.pause()
    client = Connection(shard, shard.primary)
    for _ in range(1500):
        client.send("INCR", f"{KEY}:counter")
        shard.run(1)
    shard.run(50)
    assert client.replies == [*range(1, 1501)]


def test_setslot_waits_until_a_silent_replica_has_left_the_set():
    shard = formed(cluster_write_acks_timeout_ms="2000")
    shard.replica.world.pause()
    client = Connection(shard, shard.primary)
    client.send("CLUSTER", "SETSLOT", "0", "MIGRATING", shard.hosts[1].node_id)
    shard.until(lambda: client.replies, 10_000)
    assert client.replies == [b"OK"]
    assert not in_sync(shard.primary)


def test_a_transaction_of_admin_commands_needs_no_read_lease():
    shard = Shard(**DEFAULTS)
    shard.isolate(shard.primary)
    shard.run(2 * TIMEOUT_MS)
    client = Connection(shard, shard.primary)
    for request in ("MULTI", "CLUSTER DELSLOTS 0", "EXEC", "MULTI", "DBSIZE", "EXEC"):
        client.send(*request.split())
    shard.until(lambda: len(client.replies) == 6, 10_000)
    assert client.replies[2] == [b"OK"]
    assert is_error(client.replies[5], b"NOREPLICAS")


def test_a_write_waits_for_a_replica_that_stalls_briefly():
    shard = formed()
    shard.replica.world.pause()
    client = Connection(shard, shard.primary)
    client.send("RPUSH", KEY, "unacknowledged")
    shard.run(500)
    assert not client.replies
    shard.primary.crash()
    shard.replica.world.resume()
    take_over(shard, shard.replica)
    assert shard.replica.call("LRANGE", KEY, "0", "2") == shard.written


@pytest.mark.parametrize("latency_ms", [5, 150])
def test_a_replica_joins_a_primary_that_never_stops_writing(latency_ms):
    shard = formed()
    shard.replica.crash()
    shard.write()
    shard.network.conditions = Conditions(latency_us=1000 * latency_ms)
    shard.replica.start()
    client = Connection(shard, shard.primary)
    for _ in range(2000):
        client.send("INCR", f"{KEY}:counter")
        shard.run(5)
    assert in_sync(shard.primary) == {shard.replica}
    assert client.replies == [*range(1, len(client.replies) + 1)]


def test_a_partitioned_primary_acknowledges_nothing():
    shard = formed()
    client = Connection(shard, shard.primary)
    shard.isolate(shard.primary)
    client.send("RPUSH", KEY, "lost")
    take_over(shard, shard.replica)
    shard.until(lambda: client.replies, TIMEOUT_MS)
    assert is_error(client.replies[0], b"UNCERTAIN")
    shard.write()
    shard.network.heal()
    shard.until(lambda: not owns_slots(shard.primary), 5 * TIMEOUT_MS)
    shard.assert_nothing_lost()


def test_a_partitioned_primary_serves_reads_if_they_are_allowed():
    shard = formed(cluster_allow_reads_when_down="yes")
    shard.isolate(shard.primary)
    shard.run(3 * TIMEOUT_MS)
    assert shard.primary.call("LRANGE", KEY, "0", "-1") == shard.written
    assert is_down(shard.primary.call("RPUSH", KEY, "refused"))


def test_the_successor_of_a_crashed_primary_writes_alone_within_a_second_and_a_half():
    shard = formed(cluster_fast_failover="yes")
    shard.run(2 * TIMEOUT_MS)
    began_us = shard.simulation.now_us
    shard.primary.crash()
    take_over(shard, shard.replica)
    shard.write(1)
    assert shard.simulation.now_us - began_us < 1_500_000


@pytest.mark.parametrize("files", ["always", "everysec"])
def test_the_shard_waits_for_its_only_in_sync_copy(files):
    shard = formed(appendfsync=files)
    shard.replica.crash()
    shard.write()
    shard.primary.crash()
    shard.replica.start()
    shard.run(5 * TIMEOUT_MS)
    assert not owns_slots(shard.replica)
    assert cluster_info(shard.replica)["cluster_failover_blocked"] in ("not-in-sync", "no-data")
    shard.primary.start()
    shard.assert_nothing_lost()
    assert "cluster_lost_writes_age_ms" not in cluster_info(shard.primary)


@pytest.mark.parametrize("files", ["always", "everysec"])
def test_a_primary_that_was_alone_does_not_wait_for_its_replica_after_a_restart(files):
    shard = formed(appendfsync=files)
    shard.replica.crash()
    shard.write()
    shard.restart(shard.primary)
    shard.until(lambda: not is_down(shard.primary.call("LLEN", KEY)), 2 * TIMEOUT_MS)
    shard.write()
    shard.assert_nothing_lost()


def test_a_primary_that_only_proposed_to_be_alone_still_waits_for_its_replica():
    shard = formed()
    shard.isolate(shard.primary, shard.replica)
    shard.replica.crash()
    Connection(shard, shard.primary).send("RPUSH", KEY, "unacknowledged")
    shard.until(lambda: shard.primary.node.core.proposed_in_sync == (shard.primary.node_id,), TIMEOUT_MS)
    shard.run(200)
    shard.restart(shard.primary, files={})
    shard.network.heal()
    shard.run(4 * TIMEOUT_MS)
    assert is_down(shard.primary.call("RPUSH", KEY, "too early"))
    shard.replica.start()
    shard.assert_nothing_lost()


def test_a_change_to_auto_ends_the_wait_for_a_replica_that_was_given_up():
    shard = formed(cluster_write_acks="1", appendfsync="everysec")
    shard.replica.crash()
    config_set(shard.alive(), "cluster-write-acks", "auto")
    shard.write()
    shard.restart(shard.primary)  # With the number again.
    shard.until(lambda: shard.primary.call("LLEN", KEY) == len(shard.written), 3 * TIMEOUT_MS)


def leave_primary_alone(shard):
    """Returns the writes that the first replica has, which are more than the second has."""
    for replica in reversed(shard.replicas):
        kept = [*shard.written]
        replica.crash()
        shard.write()
    return kept


@pytest.mark.parametrize("absent_ms", [0, 4 * TIMEOUT_MS])
def test_the_replica_with_the_most_data_replaces_an_only_copy_that_returns_empty(absent_ms):
    shard = formed(replicas=2)
    shard.written = leave_primary_alone(shard)
    shard.restart(shard.primary, files={})
    shard.run(absent_ms + 50)
    assert is_down(shard.primary.call("RPUSH", KEY, "would erase the replicas"))
    start_all(shard.replicas)
    take_over(shard, shard.replica)
    shard.assert_nothing_lost()
    assert int(cluster_info(shard.primary)["cluster_lost_writes_age_ms"]) > 0


def return_as_new_node(shard):
    shard.primary.restore_directory({})
    shard.primary.settings |= {"cluster_announce_hostname": "first"}
    shard.primary.start()
    shard.primary.call("CLUSTER", "MEET", shard.hosts[1].host, "7000")


@pytest.mark.parametrize("is_attached", [False, True])
def test_the_same_holds_if_it_returns_as_a_new_node(is_attached):
    shard = formed(replicas=2)
    old_id = shard.primary.node_id
    config_set([shard.primary], "cluster-announce-hostname", "first")
    shard.run(TIMEOUT_MS)
    shard.written = leave_primary_alone(shard)
    shard.primary.crash()
    start_all(shard.replicas)
    shard.run(4 * TIMEOUT_MS)
    assert not any(map(owns_slots, shard.replicas))
    crash_all(shard.replicas)
    return_as_new_node(shard)
    if is_attached:  # The autopilot does that if it has not noticed the failure yet.
        shard.until(lambda: shard.primary.call("CLUSTER", "REPLICATE", old_id) == b"OK", TIMEOUT_MS)
    start_all(shard.replicas)
    take_over(shard, shard.replica, 10 * TIMEOUT_MS)
    assert shard.held_by(shard.replica) == shard.written
    assert "cluster_lost_writes_age_ms" in cluster_info(shard.replica)


def test_an_only_copy_whose_disk_only_seemed_lost_sets_its_keys_aside():
    shard = formed()
    config_set([shard.primary], "cluster-announce-hostname", "first")
    shard.run(TIMEOUT_MS)
    leave_primary_alone(shard)
    assert shard.primary.call("RPUSH", KEY, "precious") == len(shard.written) + 1
    shard.primary.crash()
    unmounted = dict(shard.primary.disk.contents)
    return_as_new_node(shard)
    shard.replica.start()
    take_over(shard, shard.replica, 10 * TIMEOUT_MS)
    shard.primary.crash()
    shard.primary.restore_directory(unmounted)
    shard.primary.start()
    shard.until(lambda: in_sync(shard.replica) == {shard.primary}, 10 * TIMEOUT_MS)
    assert b"precious" in shard.primary.disk.contents["set-aside-1-dump.rdb"]


def test_a_member_with_the_hostname_of_the_only_copy_does_not_show_that_its_disk_is_lost():
    shard = formed()
    for host in shard.primary, shard.replica:
        host.settings |= {"cluster_announce_hostname": "first-shard"}
        config_set([host], "cluster-announce-hostname", "first-shard")
    shard.run(TIMEOUT_MS)
    leave_primary_alone(shard)
    shard.primary.crash()
    shard.replica.start()
    shard.run(6 * TIMEOUT_MS)
    shard.primary.start()
    shard.assert_nothing_lost()


@pytest.mark.parametrize("acks", ["auto", "1"])
@pytest.mark.parametrize("mode", [(), ("FORCE",)])
@pytest.mark.parametrize("shards", [1, 2, 3])
def test_a_manual_failover_works_with_any_number_of_shards(shards, mode, acks):
    shard = formed(shards, cluster_write_acks=acks)
    for successor, other in (shard.replica, shard.primary), (shard.primary, shard.replica):
        assert successor.call("CLUSTER", "FAILOVER", *mode) == b"OK"
        take_over(shard, successor, 1000)
        shard.until(lambda: in_sync(successor) == {other}, 1000)  # noqa: B023 - called at once
        shard.write()
        shard.run(2 * TIMEOUT_MS)
    shard.assert_nothing_lost()


@pytest.mark.parametrize(
    ("shards", "mode"), [(3, "FORCE"), (3, "TAKEOVER"), (2, "TAKEOVER"), (1, "TAKEOVER")]
)
def test_an_operator_replaces_a_dead_primary_without_waiting_for_the_node_timeout(shards, mode):
    shard = formed(shards, cluster_node_timeout="15000")
    shard.run(2000)
    shard.primary.crash()
    assert shard.replica.call("CLUSTER", "FAILOVER", mode) == b"OK"
    take_over(shard, shard.replica, 1000)
    assert timed_write(shard) < 1500
    shard.primary.start()
    shard.until(lambda: in_sync(shard.replica) == {shard.primary}, 10_000)
    shard.assert_nothing_lost()


def test_a_drained_node_of_two_can_stop_as_soon_as_its_last_slot_has_moved():
    cluster = Cluster(1, 2, cluster_node_timeout="1000", **DEFAULTS)
    kept, drained = cluster.hosts
    kept.call_ok("CLUSTER", "ADDSLOTSRANGE", "0", "16382")
    drained.call_ok("CLUSTER", "ADDSLOTS", "16383")
    kept.call_ok("CLUSTER", "MEET", drained.host, "7000")
    cluster.until(lambda: all(len(each.core.voters.saved.agreed.ids) == 2 for each in cluster.hosts), 5000)
    cluster.until(lambda: all(map(cluster.is_ok, cluster.hosts)), 5000)
    kept.call_ok("CLUSTER", "SETSLOT", "16383", "IMPORTING", drained.node_id)
    drained.call_ok("CLUSTER", "SETSLOT", "16383", "MIGRATING", kept.node_id)
    kept.call_ok("CLUSTER", "SETSLOT", "16383", "NODE", kept.node_id)
    drained.crash()
    cluster.run(5000)
    assert kept.call("RPUSH", KEY, "a") == 1
