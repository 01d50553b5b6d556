"""Tests that a second forked child waits for the first if the cgroup has no memory for both."""

import pytest

from tests.cluster.node.migration.atomic.memory_limits import MB, limit_cgroup
from tests.cluster.node.migration.moving import OTHER_SLOT, Moving
from tests.cluster.node.simulated import logged, standalone


@pytest.mark.parametrize(("free_bytes", "waits"), [(0, True), (500 * MB, False)])
def test_a_full_sync_waits_for_a_rewrite(free_bytes, waits):
    cluster, (primary, replica) = standalone(2, appendonly="yes")
    limit_cgroup(primary, 1000 * MB, 1000 * MB - free_bytes)
    primary.disk.rewrite_ms = 3000
    primary.call("BGREWRITEAOF")
    replica.call("REPLICAOF", primary.host, "7000")
    cluster.until(lambda: replica.node.server.replica_side.link_up, 5000)
    assert logged(primary, "AOF rewrite terminated") == waits


def test_a_save_point_waits_for_another_child(monkeypatch):
    cluster, (host,) = standalone(1)
    limit_cgroup(host, MB, MB)
    monkeypatch.setattr(type(host.node.persistence.rdb.children), "is_running", True)
    host.call("CONFIG", "SET", "save", "1 1")
    host.call("SET", "k", "v")
    cluster.simulation.run_for(3000)
    assert not logged(host, "Saving...")
    monkeypatch.undo()
    cluster.until(lambda: logged(host, "Saving..."), 200)


@pytest.mark.slow
def test_a_slow_migration_delays_no_full_sync_or_save(monkeypatch):
    moving = Moving(1, replicas=1)
    moving.start_slowly()
    source = moving.source
    limit_cgroup(source, MB, MB)
    monkeypatch.setattr(source.world, "has_child", lambda: True)  # A real child lasts as long as its output.
    source.call("DEBUG", "CHANGE-REPL-ID")
    source.call("CLIENT", "KILL", "TYPE", "replica")
    moving.configure(source, "save", "1 1")
    moving.cluster.run(4000)
    assert source.call("SET", OTHER_SLOT, "v") == b"OK"
    moving.cluster.until(lambda: logged(source, "Saving..."), 2000)
