"""A replica that builds its search indexes is no successor, unless its primary dies or is sick."""

import pytest

from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.cluster.search.catalog import Catalog
from starling.cluster.server.memory_accounting import Allocated
from tests.cluster.node.autopilot.managed import Managed
from tests.cluster.node.lifecycle.sickness import fail_saves
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import break_link, config_set, crash_all, standalone, start_all
from tests.tools.admin.autopilot.addresses import at

pytestmark = pytest.mark.slow

SETTINGS = {"appendonly": "yes", "shutdown_on_sigterm": "failover"}
CREATE = "FT.CREATE", "i", "SCHEMA", "n", "NUMERIC"


@pytest.fixture
def slow(monkeypatch):
    """The hosts in this set make no progress with their builds, also after a restart."""
    hosts, resume = set(), Catalog._resume

    def resume_unless_slow(catalog):
        if not any(each.node.server.search is catalog for each in hosts):
            resume(catalog)

    monkeypatch.setattr(Catalog, "_resume", resume_unless_slow)
    return hosts


def with_index(cluster, primary):
    assert primary.call("HSET", f"{KEY}doc", "n", "1") == 1
    assert primary.call(*CREATE) == b"OK"
    cluster.run(1500)
    return cluster


def two_replicas(kind, **settings):
    cluster = Shard(replicas=2, **SETTINGS, **settings) if kind is Shard else kind(**SETTINGS, **settings)
    return with_index(cluster, cluster.primary)


def reload(cluster, slow, host):
    """Restarts a node from a snapshot, so that it has all keys to index."""
    assert host.call("BGREWRITEAOF")
    cluster.run(300)
    slow.add(host)
    cluster.restart(host)
    cluster.settle()
    cluster.run(1500)
    assert host.node.server.search.totals().loading == 1


def reason(host):
    return why_not_ready(host.node.server)


def hand_over(cluster):
    cluster.send(cluster.primary.host, "SHUTDOWN", "FAILOVER")
    cluster.until(lambda: not cluster.primary.world.alive, 5000)
    return cluster.owner()


@pytest.mark.parametrize("kind", [Unsharded, Shard])
def test_probes_and_tools_wait_for_the_indexes_that_came_with_the_data(starling, slow, kind):
    cluster = two_replicas(kind)
    for each in cluster.replicas:
        reload(cluster, slow, each)
        assert reason(each) == "it is building its search indexes (0% done)"
    can_stop = f"status {at(cluster.primary)} --can-stop {at(cluster.primary)}"
    assert "stop-successor-builds" in starling(cluster, can_stop, code=3).out
    if kind is Unsharded:
        waited = starling(cluster, f"status {at(cluster.primary)} --wait --timeout 2", code=1)
        assert "to build its search indexes" in waited.err
    slow.remove(cluster.replica)
    starling(cluster, f"{can_stop} --wait --timeout 5", code=0)
    assert not reason(cluster.replica) and hand_over(cluster) is cluster.replica


@pytest.mark.parametrize("kind", [Unsharded, Shard])
@pytest.mark.parametrize("position", [0, 1])
@pytest.mark.parametrize("end", ["shutdown", "crash"])
@pytest.mark.ci_cases(4)
def test_the_built_one_of_two_equal_replicas_takes_over(slow, kind, position, end):
    cluster = two_replicas(kind)
    building, built = cluster.replicas[position], cluster.replicas[1 - position]
    reload(cluster, slow, building)
    config_set([building], "replica-priority", "1")
    cluster.run(1500)
    if end == "shutdown":
        assert hand_over(cluster) is built
    else:
        cluster.primary.crash()
        cluster.until(lambda: building.node.core.me.owned or built.node.core.me.owned, 3 * TIMEOUT_MS)
        cluster.run(5000)
        assert cluster.owner() is built


@pytest.mark.parametrize("kind", [Unsharded, Shard])
def test_a_primary_that_restarts_before_a_failover_hands_over_to_a_built_replica(slow, kind):
    cluster = two_replicas(kind, appendfsync="always")
    cluster.write()
    reload(cluster, slow, cluster.primary)
    cluster.until(lambda: cluster.owner() is not cluster.primary, 4000)
    successor = cluster.owner()
    slow.clear()
    cluster.run(10_000)
    assert cluster.owner() is successor
    cluster.assert_nothing_lost()


def test_an_operators_failover_to_a_replica_that_builds_is_not_undone(slow):
    cluster = two_replicas(Shard)
    reload(cluster, slow, cluster.replica)
    cluster.run(2000)
    assert cluster.replica.call("CLUSTER", "FAILOVER") == b"OK"
    cluster.run(10_000)
    assert cluster.owner() is cluster.replica


def test_a_failover_waits_for_no_build_and_prefers_the_best_data(slow):
    cluster = two_replicas(Shard, cluster_write_acks="0")
    building, built = cluster.replicas
    reload(cluster, slow, building)
    break_link(built)
    cluster.write()
    cluster.primary.crash()
    cluster.until(lambda: building.node.core.me.owned, 2 * TIMEOUT_MS + 1000)
    assert not reason(building)
    config_set([built], "masterauth", "")
    cluster.until(lambda: built.node.core.me.owned, 10_000)
    cluster.assert_nothing_lost()


@pytest.mark.parametrize("by_itself", ["yes", "no"])
def test_a_sick_primary_hands_over_to_a_replica_that_builds(starling, slow, by_itself):
    cluster = Shard(**SETTINGS, cluster_sick_failover=by_itself)
    with_index(cluster, cluster.primary)
    reload(cluster, slow, cluster.replica)
    fail_saves(cluster, cluster.primary)
    assert not reason(cluster.primary)
    if by_itself == "no":
        starling(cluster, f"failover {at(cluster.replica)}", code=0)
    cluster.until(lambda: cluster.replica.node.core.me.owned, 10_000)


def test_ft_create_makes_no_node_unready_but_a_slower_replica_is_no_successor(starling, slow):
    cluster = Shard(**SETTINGS)
    slow.update(cluster.hosts)
    with_index(cluster, cluster.primary)
    can_stop = f"status {at(cluster.primary)} --can-stop {at(cluster.primary)}"
    starling(cluster, can_stop, code=0)
    slow.remove(cluster.primary)
    cluster.run(1500)
    assert "stop-successor-builds" in starling(cluster, can_stop, code=3).out
    assert not any(map(reason, cluster.hosts))


def test_the_failover_subcommand_waits_for_the_build(starling, slow):
    cluster = Shard(**SETTINGS)
    with_index(cluster, cluster.primary)
    reload(cluster, slow, cluster.replica)
    world, began_ms = cluster.primary.world, cluster.simulation.now_ms
    world.call_at(world.now_ms() + 15_000, slow.clear)
    assert "building its search indexes" in starling(cluster, f"failover {at(cluster.replica)}", code=0).err
    assert cluster.simulation.now_ms - began_ms > 15_000 and cluster.owner() is cluster.replica


def test_after_a_restart_of_all_nodes_the_primary_is_ready_but_a_wait_goes_on(starling, slow):
    cluster = two_replicas(Unsharded)
    for host in cluster.hosts:
        host.call("BGREWRITEAOF")
    cluster.run(1500)
    slow.update(cluster.hosts)
    crash_all(cluster.hosts)
    start_all(cluster.hosts)
    cluster.settle()
    cluster.run(3000)
    owner = cluster.owner()
    assert [host for host in cluster.hosts if not reason(host)] == [owner]
    config_set(cluster.hosts, "cluster-replica-no-failover", "yes")
    slow.intersection_update([owner])
    starling(cluster, f"status {at(owner)} --wait --timeout 5", code=1)
    slow.clear()
    starling(cluster, f"status {at(owner)} --wait --timeout 20", code=0)


@pytest.mark.parametrize("position", [0, 3], ids=["primary", "replica"])
def test_a_drained_node_stays_until_its_replacement_has_built_the_indexes(starling, slow, position):
    cluster = Managed(spares=1)
    with_index(cluster, cluster.hosts[0])
    leaving, spare = cluster.hosts[position], cluster.hosts[-1]
    slow.add(spare)
    drain = f"drain {at(cluster.hosts[1])} {at(leaving)}"
    assert "to build its search indexes" in starling(cluster, f"{drain} --timeout 10", code=1).err
    assert leaving.node.server.search.totals().documents == 1 and not spare.node.core.me.owned
    slow.clear()
    starling(cluster, drain, code=0)


def test_a_replica_outside_a_cluster_is_ready_once_it_has_built_or_lost_its_primary(slow):
    cluster, (primary, replica) = standalone(2, repl_diskless_sync_delay="0")
    with_index(cluster, primary)
    slow.add(replica)
    replica.call("REPLICAOF", *at(primary).split(":"))
    cluster.until(lambda: "search indexes" in reason(replica), 5000)
    primary.crash()
    cluster.until(lambda: not reason(replica), 5000)


@pytest.mark.parametrize(("policy", "waits"), [("allkeys-lru", True), ("noeviction", False)])
def test_a_full_replica_lets_an_evicting_primary_build_first(slow, policy, waits):
    cluster = Shard(**SETTINGS, maxmemory_policy=policy)
    slow.update([cluster.primary, cluster.replica])
    with_index(cluster, cluster.primary)
    server = cluster.replica.node.server
    config_set([cluster.replica], "maxmemory", "1")
    cluster.replica.world.allocated = lambda **_: Allocated(10_000_000, 0)
    cluster.run(200)
    slow.remove(cluster.replica)
    cluster.run(1500)
    assert server.search.totals().building == waits
    slow.clear()
    cluster.until(lambda: not server.search.totals().building, 3000)
