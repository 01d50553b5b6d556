"""Tests that keys which were on disk before a slot migration are on disk after it."""

import pytest

from tests.cluster.node.migrating import is_primary
from tests.cluster.node.migration.moving import TAG, Moving
from tests.cluster.node.simulated import hold_children, start_all
from tests.support.managed import id_of

pytestmark = pytest.mark.slow

SAVE_POINTS = {"save": "3600 1"}
KEYS = 50


def saved(acks=0, replicas=0, save="", **settings):
    """Returns a cluster whose nodes have all saved their data."""
    moving = Moving(acks, replicas=replicas, **settings)
    moving.fill(KEYS)
    moving.run(1500)
    for host in moving.cluster.hosts:
        moving.configure(host, "save", save)
        assert host.call("SAVE") == b"OK"
    return moving


def restart(moving, *, without=(), power_cut=False):
    for host in moving.cluster.hosts:
        host.crash()
        if power_cut:
            host.disk.cut_power(moving.cluster.simulation.random)
    start_all(host for host in moving.cluster.hosts if host not in without)


def served_keys(moving):
    moving.settle()
    moving.run(3000)
    return moving.call("EXISTS", *(f"{TAG}{number}" for number in range(KEYS)))


def until_claimed(moving):
    moving.until(lambda: moving.target.node.core.owners.id_of(0) == id_of(moving.target))


@pytest.mark.parametrize(("acks", "replicas"), [(0, 0), (0, 1), (1, 1)])
@pytest.mark.parametrize("delay_ms", [0, 5, 3000])
@pytest.mark.ci_cases(3)
def test_saved_keys_survive_a_crash_of_all_nodes_after_an_atomic_move(acks, replicas, delay_ms):
    moving = saved(acks, replicas, **SAVE_POINTS)
    moving.start()
    until_claimed(moving)
    moving.run(delay_ms)
    restart(moving)
    assert served_keys(moving) == KEYS
    assert not moving.open_slots() or acks


@pytest.mark.parametrize("settings", [SAVE_POINTS, {"appendonly": "yes", "appendfsync": "no"}])
def test_the_replica_of_the_target_has_the_keys_on_disk_at_the_hand_over(settings):
    moving = saved(0, 1, **settings)
    moving.start()
    moving.until(lambda: moving.target_replica.node.core.owners.id_of(0) == id_of(moving.target))
    moving.run(200)
    restart(moving, without=[moving.target], power_cut=True)
    assert moving.target_replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    assert served_keys(moving) == KEYS


@pytest.mark.parametrize("who", ["target", "target_replica"])
def test_the_source_serves_the_slots_for_as_long_as_the_save_takes(who):
    moving = saved(
        0, 1, repl_timeout="15", cluster_slot_migration_sync_buffer_drain_timeout="2000", **SAVE_POINTS
    )
    resume = hold_children(getattr(moving, who))
    moving.start()
    moving.run(20_000)
    assert moving.status(moving.source)["state"] == b"streaming"
    assert moving.source.call("SET", f"{TAG}late", "1") == b"OK"
    resume()
    moving.complete()
    moving.run(30_000)
    restart(moving)
    assert served_keys(moving) == KEYS
    assert moving.call("GET", f"{TAG}late") == b"1"


def test_a_save_that_began_before_the_keys_arrived_does_not_count():
    moving = saved(**SAVE_POINTS)
    resume = hold_children(moving.target)
    assert moving.target.call("BGSAVE") == b"Background saving started"
    moving.start()
    moving.run(500)
    resume()
    until_claimed(moving)
    restart(moving)
    assert served_keys(moving) == KEYS


def test_writes_that_the_source_saves_during_the_targets_save_are_saved_again():
    moving = saved(**SAVE_POINTS)
    resume = hold_children(moving.target)
    moving.start()
    moving.run(500)
    assert moving.source.call("SET", f"{TAG}late", "1") == moving.source.call("SAVE") == b"OK"
    resume()
    until_claimed(moving)
    restart(moving)
    assert served_keys(moving) == KEYS
    assert moving.call("GET", f"{TAG}late") == b"1"


def fail_saves(monkeypatch, host):
    def fork_save(*_):
        raise OSError(12, "Cannot allocate memory")

    monkeypatch.setattr(host.world, "fork_save", fork_save)


def test_a_failed_save_fails_the_move_on_both_sides(monkeypatch):
    moving = saved(stop_writes_on_bgsave_error="no", **SAVE_POINTS)
    fail_saves(monkeypatch, moving.target)
    moving.start()
    assert moving.fail().startswith("MISCONF ")
    assert moving.status(moving.source)["last_error"].startswith(b"MISCONF ")
    monkeypatch.undo()
    moving.move()


def test_a_replica_that_cannot_save_does_not_stop_the_move_and_saves_later(monkeypatch):
    moving = saved(0, 1, **SAVE_POINTS)
    fail_saves(monkeypatch, moving.target_replica)
    moving.move()
    moving.run(3000)
    monkeypatch.undo()
    moving.until(lambda: not moving.target_replica.node.server.dirty)


def test_only_nodes_with_save_points_save():
    moving = Moving(replicas=1)
    moving.configure(moving.target_replica, "save", "3600 1")
    moving.fill(KEYS)
    before = moving.target.node.persistence.rdb.saves
    moving.move()
    assert moving.target_replica.node.persistence.rdb.saves
    moving.run(3000)
    assert moving.target.node.persistence.rdb.saves == before


def test_keys_that_arrive_one_by_one_are_saved_soon_with_few_forks():
    moving = saved(0, 1, **SAVE_POINTS)
    before = moving.target.node.persistence.rdb.saves
    moving.open()
    for number in range(KEYS):
        assert moving.migrate(f"{TAG}{number}") == b"OK"
        moving.cluster.simulation.run_for(50)
    moving.finish()
    moving.run(1300)
    assert moving.target.node.persistence.rdb.saves - before <= 4
    restart(moving, without=[moving.target])
    assert moving.target_replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    assert served_keys(moving) == KEYS


def test_a_promoted_replica_saves_the_keys_that_its_primary_had_just_imported():
    moving = saved(0, 1, **SAVE_POINTS)
    moving.open()
    assert moving.migrate(f"{TAG}0") == b"OK"
    moving.run(200)
    moving.finish()
    moving.target.crash()
    moving.until(lambda: is_primary(moving.target_replica))
    moving.run(1300)
    restart(moving, without=[moving.target])
    assert served_keys(moving) == KEYS


@pytest.mark.parametrize("policy", ["always", "everysec", "no"])
def test_migrate_deletes_keys_from_an_aof_only_after_the_target_has_fsynced_them(policy):
    moving = saved(appendonly="yes", appendfsync=policy)
    moving.open()
    for number in range(3):
        assert moving.migrate(f"{TAG}{number}") == b"OK"
        aof = moving.target.node.server.aof_buffer
        assert aof.stored_bytes == aof.appended_bytes


def test_migrate_from_an_aof_to_a_target_without_one_succeeds():
    moving = saved(appendonly="yes")
    moving.configure(moving.target, "appendonly", "no")
    moving.open()
    moving.finish()
    assert moving.stored(moving.target) == KEYS


def test_migrate_keeps_the_keys_if_the_target_does_not_confirm_the_fsync(monkeypatch):
    moving = saved(appendonly="yes", appendfsync="no")
    monkeypatch.setattr(moving.target.node.persistence.aof, "sync_soon", lambda: None)
    moving.open()
    assert moving.migrate(f"{TAG}0", timeout_ms=500).startswith(b"IOERR")
    assert moving.stored(moving.source) == KEYS
    monkeypatch.undo()
    moving.finish()
    assert moving.stored(moving.target) == KEYS


def test_a_tool_can_wait_for_the_save(monkeypatch):
    moving = saved(0, 1, **SAVE_POINTS)

    def save(*args):
        return moving.target.call("CLUSTER", "MIGRATION", "SAVE", *args)

    assert save("ID", str(save("ALL"))) == 1
    resume = hold_children(moving.target_replica)
    moving.open()
    assert moving.migrate(f"{TAG}0") == b"OK"
    save_id = str(save("ALL"))
    moving.run(5000)
    assert save("ID", save_id) == 0
    resume()
    moving.run(100)
    assert save("ID", save_id) == 1
    assert save("ID", "99").startswith(b"TRYAGAIN")
    assert save("ID", "x").startswith(b"ERR")
    fail_saves(monkeypatch, moving.target)
    assert moving.migrate(f"{TAG}1") == b"OK"
    assert save("ID", str(save("ALL"))).startswith(b"MISCONF")
