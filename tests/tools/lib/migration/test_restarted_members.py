"""Runs the admin tools against a simulated cluster whose nodes restart during a hand-over of slots, or are
down during del-node.
"""

from __future__ import annotations

import pytest

from starling.cluster.core.data.migration_records import Phase
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.migrating import KEY, is_primary
from tests.cluster.node.migration.moving import Moving
from tests.cluster.node.simulated import crash_all, logged, restart
from tests.support.managed import core_of, id_of
from tests.tools.admin.autopilot.conftest import starling  # noqa: F401 - a fixture

# ruff: noqa: F811 - the fixture is a parameter
pytestmark = pytest.mark.slow


def address(host):
    return f"{host.host}:{PORT}"


def has_phase(host, phase):
    return any(each.phase is phase for each in core_of(host).slot_map.migrations.values())


def knowing(moving, host):
    return [each for each in moving.cluster.alive() if id_of(host) in core_of(each).peers]


@pytest.fixture
def moving():
    """The target is a fourth shard without slots."""
    moving = Moving(1, new_shard=True, replicas=1, appendonly="yes")
    assert moving.call("SET", KEY, "kept") == b"OK"
    return moving


def restart_in_hand_over(moving):
    """Restarts both shards after the source's commit. The target then waits for its replica."""
    moving.start()
    moving.until(lambda: has_phase(moving.source_replica, Phase.COMMITTED))
    moving.target_replica.crash()
    restart(moving.target, moving.source, moving.source_replica)
    moving.until(lambda: core_of(moving.target).local_copy.is_comparing_data)
    moving.until(lambda: core_of(moving.source).is_ok)


def test_the_tools_see_a_hand_over_after_both_ends_have_restarted(starling, moving):
    restart_in_hand_over(moving)
    cluster, entry = moving.cluster, address(moving.third)
    refused = starling(cluster, f"del-node {entry} {id_of(moving.target)}", code=1)
    assert "slots are migrating to" in refused.err
    assert not any(logged(host, "was forgotten") for host in cluster.hosts)
    assert "are migrating atomically" in starling(cluster, f"check {entry}").out
    source = next(host for host in (moving.source, moving.source_replica) if is_primary(host))
    for host, state in ((source, b"committed"), (moving.target, b"handoff")):
        assert moving.status(host)["state"] == state
        assert b"cluster_slot_migration_active_tasks:1" in host.call("CLUSTER", "INFO")
    moving.run(5000)
    assert core_of(moving.target).local_copy.is_comparing_data, "a ready target is not drained"
    moving.target_replica.start()
    assert moving.end() is None
    moving.settle()
    assert moving.call("GET", KEY) == b"kept"


def test_fix_ends_the_hand_over_of_a_restarted_source_whose_target_is_lost(starling, moving):
    restart_in_hand_over(moving)
    moving.target.crash()
    moving.until(lambda: core_of(moving.third).peers[id_of(moving.target)].failed)
    fixed = starling(moving.cluster, f"fix {address(moving.third)} --with-unreachable-primaries --yes")
    assert "was lost during a hand-over" in fixed.out
    moving.end()
    moving.settle()
    assert moving.call("GET", KEY) == b"kept"


def release_last_slots(moving):
    """Moves slots to the fourth shard and back, until its primary has released them."""
    moving.move()
    moving.settle()
    moving.source, moving.target = moving.target, moving.source
    moving.start()
    moving.until(lambda: has_phase(moving.source, Phase.RELEASED))


def test_del_node_changes_nothing_while_a_drained_source_is_needed(starling, moving):
    primary, replica = moving.target, moving.target_replica
    release_last_slots(moving)
    moving.cluster.network.cut([primary.host], [replica.host, moving.target.host])
    refused = starling(moving.cluster, f"del-node {address(moving.third)} {id_of(primary)}", code=1)
    assert "slots are migrating from" in refused.err
    assert core_of(replica).me.primary_id == id_of(primary)


@pytest.mark.parametrize("migrate", [release_last_slots, Moving.start_slowly])
def test_a_primary_without_slots_does_not_wait_for_a_replica_that_was_removed(starling, moving, migrate):
    primary, replica = moving.target, moving.target_replica
    migrate(moving)
    crash_all([primary, replica])
    starling(moving.cluster, f"del-node {address(moving.third)} {id_of(replica)}", code=0)
    primary.start()
    moving.until(lambda: core_of(primary).local_copy.is_comparing_data)
    moving.until(lambda: core_of(primary).is_ok)
    moving.until(lambda: not any(core_of(host).slot_map.migrations for host in moving.cluster.alive()))
    assert moving.call("GET", KEY) == b"kept"


def test_a_primary_with_slots_learns_that_its_replica_was_removed(starling, moving):
    primary, replica = moving.source, moving.source_replica
    crash_all([primary, replica])
    starling(moving.cluster, f"del-node {address(moving.third)} {id_of(replica)} --yes", code=0)
    primary.start()
    moving.until(lambda: core_of(primary).local_copy.is_comparing_data)
    moving.until(lambda: core_of(primary).is_ok)
    assert not knowing(moving, replica)


def test_del_node_asks_before_it_removes_the_replica_that_a_primary_waits_for(starling, moving):
    primary, replica = moving.source, moving.source_replica
    crash_all([primary, replica])
    primary.start()
    moving.until(lambda: logged(primary, "Not serving until replica"))
    line = f"del-node {address(primary)} {id_of(replica)}"
    assert "has restarted and does not serve yet" in starling(moving.cluster, line, code=1).err
    starling(moving.cluster, f"{line} --yes", code=0)
    moving.until(lambda: core_of(primary).is_ok)


def test_a_mistaken_forget_of_the_only_copy_loses_no_key(moving):
    primary, replica = moving.source, moving.source_replica
    moving.until(lambda: replica.call("DBSIZE") == 1)
    primary.crash()
    for name in [name for name in primary.disk.contents if not name.startswith("nodes.conf")]:
        del primary.disk.contents[name]
    assert moving.cluster.client(moving.third.host).call("CLUSTER", "FORGET", id_of(replica)) == b"OK"
    primary.start()
    moving.cluster.until(lambda: core_of(replica).me.owned and core_of(replica).is_ok, 90_000)
    assert replica.call("DBSIZE") == 1


def test_del_node_keeps_the_last_running_copy_of_a_shard(starling, moving):
    replica = moving.source_replica
    moving.configure(replica, "cluster-replica-no-failover", "yes")
    moving.source.crash()
    refused = starling(moving.cluster, f"del-node {address(moving.third)} {id_of(replica)}", code=1)
    assert "last running copy" in refused.err
    assert moving.stored(replica) == 1


def test_a_repeated_del_node_does_not_reset_a_node_in_its_next_cluster(starling, moving):
    cluster, removed, missed = moving.cluster, moving.target_replica, moving.target
    missed.crash()
    starling(cluster, f"del-node {address(moving.third)} {id_of(removed)}", code=0)
    other = cluster.add_host()
    assert other.call("CLUSTER", "MEET", removed.host, str(PORT)) == b"OK"
    moving.until(lambda: id_of(other) in core_of(removed).members.ids)
    missed.start()
    starling(cluster, f"del-node {address(missed)} {id_of(removed)}", code=0)
    assert set(knowing(moving, removed)) == {removed, other}
    assert id_of(other) in core_of(removed).members.ids
