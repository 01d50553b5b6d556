"""Tests that the records of an atomic slot migration reach replicas and disks before the hand-over goes on,
so that no failover or restart loses a key. cluster-write-acks is off unless a test says otherwise.
"""

from __future__ import annotations

import random

import pytest

from starling.cluster.core.data.migration_records import Phase
from tests.cluster.node.migration.moving import Moving
from tests.cluster.node.simulated import restart
from tests.support.managed import id_of

pytestmark = pytest.mark.slow

KEYS = 1200
"""More than one step of trimming deletes."""


def run_to(moving, host, phase):
    moving.fill(KEYS)
    moving.start()
    moving.until(lambda: any(each.phase is phase for each in host.node.core.slot_map.migrations.values()))


def assert_whole_on(moving, owner):
    """Checks that the migration ends with all keys on the shard of `owner`, and none anywhere else."""
    moving.end()
    moving.settle()
    moving.run(100)
    assert moving.owners() == {id_of(owner)}
    for host in moving.cluster.alive():
        core = host.node.core
        expected = KEYS if id_of(owner) in (id_of(host), core.me.primary_id) else 0
        assert (moving.stored(host), host.call("DBSIZE"), core.importing) == (expected, expected, {})


@pytest.mark.parametrize("acks", [0, 1])
def test_requests_wait_for_round_trips_only(acks):
    moving = Moving(acks, replicas=1, appendonly="yes")
    run_to(moving, moving.source, Phase.HOLDING)
    moving.until(lambda: not moving.source.node.core.slot_map.held_slots, timeout_ms=30)
    assert_whole_on(moving, moving.target)


@pytest.mark.parametrize("phase", [Phase.COMMITTED, Phase.RELEASED, Phase.TRIMMING])
def test_the_successor_of_the_source_finishes_the_move(phase):
    moving = Moving(replicas=1)
    run_to(moving, moving.source_replica, phase)
    moving.source.crash()
    moving.until(lambda: not moving.source_replica.node.core.me.is_replica)
    assert_whole_on(moving, moving.target)


def test_a_replica_that_takes_over_without_votes_does_not_regain_trimmed_slots():
    moving = Moving(replicas=1)
    replica = moving.source_replica
    receive, replica.node.cluster.driver.receive = replica.node.cluster.driver.receive, lambda *_: None
    run_to(moving, replica, Phase.TRIMMING)
    moving.source.crash()
    assert replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    replica.node.cluster.driver.receive = receive
    assert_whole_on(moving, moving.target)


def test_the_successor_of_the_target_claims_the_slots():
    moving = Moving(replicas=1)
    run_to(moving, moving.source, Phase.COMMITTED)
    moving.target.crash()
    assert_whole_on(moving, moving.target_replica)


def test_the_hand_over_waits_for_a_restarted_replica_of_the_target():
    moving = Moving(replicas=1)
    run_to(moving, moving.target_replica, Phase.IMPORTING)
    moving.target_replica.crash()
    moving.run(300)
    assert moving.source.node.core.serving[0]
    moving.target_replica.start()
    moving.until(lambda: moving.target.node.core.serving[0])
    assert moving.stored(moving.target_replica) == KEYS
    assert_whole_on(moving, moving.target)


@pytest.mark.parametrize("policy", ["everysec", "no"])
def test_a_power_cut_of_the_target_loses_no_imported_key(policy):
    moving = Moving(appendonly="yes", appendfsync=policy)
    run_to(moving, moving.source, Phase.TRIMMING)
    moving.target.crash()
    moving.target.disk.cut_power(random.Random(1))
    moving.target.start()
    assert_whole_on(moving, moving.target)


def test_the_source_takes_the_slots_back_from_a_target_that_restarts_empty(moving):
    run_to(moving, moving.source, Phase.COMMITTED)
    restart(moving.target)
    assert_whole_on(moving, moving.source)


def test_a_source_that_restarts_from_an_older_snapshot_keeps_its_commit(moving):
    moving.fill(KEYS)
    assert moving.source.call("SAVE") == b"OK"
    run_to(moving, moving.source, Phase.COMMITTED)
    moving.target.world.pause()
    restart(moving.source)
    moving.until(lambda: moving.source.node.is_loaded)
    assert moving.source.node.core.slot_map.held_slots
    moving.target.world.resume()
    assert_whole_on(moving, moving.target)


def test_a_source_that_restarts_from_an_older_snapshot_deletes_the_moved_keys(moving):
    moving.fill(KEYS)
    assert moving.source.call("SAVE") == b"OK"
    moving.move()
    restart(moving.source)
    assert_whole_on(moving, moving.target)


def test_a_promoted_replica_that_missed_the_migration_deletes_the_moved_keys():
    moving = Moving(replicas=1)
    replica = moving.source_replica
    moving.fill(KEYS)
    moving.until(lambda: moving.stored(replica) == KEYS)
    moving.cluster.network.cut([replica.host], [moving.source.host])
    moving.move()
    assert moving.stored(replica) == KEYS
    moving.fail_over(moving.source, replica)
    assert_whole_on(moving, moving.target)


def test_keys_of_a_moved_slot_are_kept_once_it_has_begun_to_come_back_key_by_key(moving):
    moving.move()
    core = moving.source.node.core
    assert core.slot_map.departed & 1
    moving.open(source=moving.target, target=moving.source)
    assert not core.slot_map.departed & 1


@pytest.mark.parametrize("delay_ms", [0, 50])
def test_the_source_learns_of_the_end_without_waiting_for_the_cron(delay_ms):
    moving = Moving(appendonly="yes", appendfsync="always")
    moving.run(delay_ms)
    run_to(moving, moving.target, Phase.READY)
    moving.until(lambda: not moving.target.node.core.slot_map.migrations)
    moving.until(lambda: moving.status(moving.source)["state"] == b"completed", timeout_ms=20)
