"""Stages each finding on simulated nodes, follows its remedy, and sees it go."""

import pytest

from starling.cluster.server.memory_accounting import Allocated
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.support.managed import blank_nodes, spare_of, stable_cluster
from tests.tools.admin.autopilot.addresses import at
from tests.tools.lib.health.staging import Operator

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("kind", [Shard, Unsharded, lambda: stable_cluster(7, 1)])
def test_a_healthy_cluster_has_no_findings(starling, kind):
    assert Operator(starling, kind()).findings() == []


@pytest.mark.parametrize("directive", ["cluster_write_acks", "min_replicas_to_write"])
@pytest.mark.parametrize("waited_ms", [100, 2 * TIMEOUT_MS])
@pytest.mark.ci_cases(2)
def test_a_shard_whose_only_replica_is_dead_needs_an_operator(starling, directive, waited_ms):
    shard = Shard(**{directive: "1"})
    operator = Operator(starling, shard)
    shard.replica.crash()
    shard.run(waited_ms)
    finding = operator.sees("too-few-replicas", directive.replace("_", "-"), f"{at(shard.replica)} is down")
    operator.follows(finding, **{"NEW-HOST:PORT": at(shard.add_host())})
    operator.sees_gone("too-few-replicas", "writes-await-sync")
    shard.write()


def test_a_spare_helps_only_while_the_autopilot_runs(starling):
    cluster = stable_cluster(7, 1, cluster_write_acks="1", repl_diskless_sync_delay="5")
    operator = Operator(starling, cluster, spare_of(cluster))
    starling(cluster, f"pause {operator.entry}", code=0)
    next(each for each in cluster.hosts if each.core.me.is_replica).crash()
    cluster.simulation.run_for(2000)
    assert "starling resume" in operator.sees("autopilot-paused")["remedies"][0]["command"]
    operator.follows(operator.sees("too-few-replicas"))
    assert not operator.codes() & {"too-few-replicas", "autopilot-paused"}


def test_a_sync_needs_no_operator(starling):
    shard = Shard(min_replicas_to_write="1", repl_diskless_sync_delay="5")
    operator = Operator(starling, shard)
    shard.restart(shard.replica, files={})
    shard.run(1000)
    assert operator.codes() == {"writes-await-sync", "replica-syncing"}
    operator.sees_gone("writes-await-sync", "replica-syncing")
    shard.write()


def test_one_more_replica_ends_the_warning_about_write_acks(starling):
    cluster = stable_cluster(9, 1, cluster_write_acks="1")
    operator = Operator(starling, cluster)
    operator.follows(operator.sees("no-extra-replica"))
    operator.sees_gone("no-extra-replica")


@pytest.mark.parametrize("acks", ["0", "1"])
@pytest.mark.parametrize("link", ["established", "closed", "blocked for the tool too"])
@pytest.mark.ci_cases(3)
def test_a_blocked_client_port_is_named(starling, acks, link):
    shard = Shard(cluster_write_acks=acks)
    operator = Operator(starling, shard)
    sources = [shard.replica.host, *["10.0.9.1"] * ("tool" in link)]
    shard.network.blocked |= {(each, (shard.primary.host, PORT)) for each in sources}
    if link != "established":
        shard.replica.call("CLIENT", "KILL", "TYPE", "master")
    shard.run(2 * TIMEOUT_MS)
    finding = operator.sees("replication-blocked", at(shard.replica), at(shard.primary))
    assert f"TCP port {PORT} of {shard.primary.host}" in finding["remedies"][0]["action"]
    assert ("too-few-replicas" in operator.codes()) == (acks == "1")
    shard.network.blocked.clear()
    operator.sees_gone("replication-blocked", "too-few-replicas", "writes-await-sync")
    shard.write()


@pytest.mark.parametrize(
    ("code", "directive", "wrong", "right"),
    [("sync-failing", "maxclients", "1", "100"), ("replica-refused", "protected-mode", "yes", "no")],
)
def test_a_primary_that_rejects_connections(starling, code, directive, wrong, right):
    shard = Shard()
    operator, admin = Operator(starling, shard), shard.client(shard.primary.host)
    admin.call("CONFIG", "SET", directive, wrong)
    admin.call("CLIENT", "KILL", "TYPE", "replica")
    shard.run(2 * TIMEOUT_MS)
    operator.sees(code, at(shard.replica))
    admin.call("CONFIG", "SET", directive, right)
    operator.sees_gone(code)


@pytest.mark.parametrize("policy", ["noeviction", "volatile-lru"])
def test_a_primary_that_can_evict_nothing(starling, policy):
    shard = Shard(maxmemory_policy=policy)
    operator = Operator(starling, shard)
    shard.write()
    shard.primary.world.allocated = lambda force=False: Allocated(0, 1 << 30)
    shard.primary.call("CONFIG", "SET", "maxmemory", "1")
    shard.run(200)
    assert "OOM" in str(shard.primary.call("RPUSH", KEY, "x"))
    operator.follows(operator.sees("out-of-memory", at(shard.primary)), SIZE="100gb")
    operator.sees_gone("out-of-memory")
    shard.write()


def test_an_import_needs_an_operator_once_its_tool_is_gone(starling):
    cluster = Unsharded()
    operator, tool = Operator(starling, cluster), cluster.client(cluster.primary.host)
    assert tool.call("CLUSTER", "IMPORT", "START") == b"OK"
    assert operator.codes() == {"import-running"}
    tool.close()
    operator.sees("import-interrupted")
    tool = cluster.client(cluster.primary.host)
    assert [tool.call("CLUSTER", "IMPORT", step) for step in ("START", "COMPLETE", "END")] == [b"OK"] * 3
    assert operator.codes() == set()


def test_a_shard_that_is_cut_off_from_the_voters(starling):
    shard = Shard()
    operator, inside = Operator(starling, shard), [shard.primary.host, shard.replica.host]
    shard.network.cut(inside, [each.host for each in shard.hosts if each.host not in inside])
    shard.run(2 * TIMEOUT_MS)
    operator.sees("partitioned", at(shard.primary))
    operator.sees("bus-unreachable")
    shard.network.heal()
    operator.sees_gone("partitioned", "bus-unreachable")


def test_a_dead_primary_is_an_error_until_it_is_replaced(starling):
    shard = Shard()
    operator = Operator(starling, shard)
    shard.primary.crash()
    assert operator.codes() == {"no-answer", "slots-unserved"}
    operator.sees_gone("no-answer", "slots-unserved", "views-differ")
    operator.follows(operator.sees("node-failed", at(shard.primary)))
    assert operator.codes() == set()


def test_a_node_that_has_missed_a_failover(starling):
    shard = Shard()
    operator = Operator(starling, shard, shard.primary)
    shard.isolate(shard.hosts[-1])
    shard.replica.call("CLUSTER", "FAILOVER")
    shard.run(1000)
    operator.sees("views-differ")
    shard.network.heal()
    operator.sees_gone("views-differ")


@pytest.mark.parametrize("code", ["slots-unassigned", "open-slots"])
def test_fix_repairs_the_slots(starling, code):
    shard = Shard()
    operator = Operator(starling, shard)
    opening = "SETSLOT", "7", "MIGRATING", shard.hosts[1].node_id
    assert shard.primary.call("CLUSTER", *(opening if code == "open-slots" else ("DELSLOTS", "7"))) == b"OK"
    operator.follows(operator.sees(code, "7"))
    assert operator.codes() == set()


def test_a_migration_and_its_missing_target(starling):
    shard = Shard()
    operator, target = Operator(starling, shard), shard.hosts[1]
    for index in range(40):
        shard.primary.call("SET", f"{KEY}{index}", bytes(range(256)) * 100)
    target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "0", "MAXBANDWIDTH", "100000")
    shard.run(300)
    operator.sees("migration-running")
    shard.network.reject(["10.0.9.1"], [target.host])
    operator.sees("migration-stuck", at(target))
    shard.network.heal()
    operator.sees_gone("migration-stuck", "migration-running")


@pytest.mark.parametrize(("role", "code"), [("primary", "primary-loading"), ("replica", "node-loading")])
def test_a_load_ends_by_itself(starling, role, code):
    shard = Shard()
    operator, files = Operator(starling, shard), getattr(shard, role).node.persistence
    files.loading.begin(iter([False]), files.rdb, lambda _: None)
    operator.sees(code)
    files.loading.wake()
    operator.sees_gone(code)


@pytest.mark.parametrize(("role", "code"), [("primary", "sick-primary"), ("replica", "sick-node")])
def test_a_node_whose_save_has_failed(starling, role, code):
    shard = Shard()
    operator, host = Operator(starling, shard), getattr(shard, role)
    host.call("CONFIG", "SET", "save", "3600 1")
    host.disk.fault = "full"
    host.call("BGSAVE")
    shard.run(1000)
    finding = operator.sees(code, at(host))
    host.disk.fault = None
    assert any(each["command"].endswith(f"{host.host} -p {PORT} BGSAVE") for each in finding["remedies"])
    host.call("BGSAVE")
    operator.sees_gone(code)


@pytest.mark.parametrize("command", ["BGSAVE SCHEDULE", "BGREWRITEAOF"])
def test_a_failed_save_that_stops_no_write(starling, command):
    shard = Shard(stop_writes_on_bgsave_error="no", appendonly="yes")
    operator, host = Operator(starling, shard), shard.primary
    host.call("CONFIG", "SET", "save", "3600 1")
    host.disk.fault = "full"
    host.call(*command.split())
    shard.run(200)
    host.disk.fault = None
    shard.run(1000)
    (remedy,) = operator.sees("persistence-failing", at(host))["remedies"]
    assert remedy["command"].endswith(f"{host.host} -p {PORT} {command}")
    host.call(*command.split())
    operator.sees_gone("persistence-failing")


def test_a_node_with_another_password(starling):
    shard = Shard()
    operator, admin = Operator(starling, shard), shard.client(shard.replica.host)
    admin.call("CONFIG", "SET", "requirepass", "other")
    operator.sees("access-denied", at(shard.replica))
    admin.call("CONFIG", "SET", "requirepass", "")
    operator.sees_gone("access-denied")


def test_a_founding_that_lacks_a_seed(starling):
    cluster = blank_nodes(2)
    operator = Operator(starling, cluster)
    assert "not-joined" not in operator.codes()
    cluster.simulation.run_for(35_000)
    operator.sees("not-joined", "10.0.0.3")
    cluster.add_host()
    operator.sees_gone("not-joined", "autopilot-waiting", "slots-unserved")


def test_a_missing_voter(starling):
    cluster = Unsharded()
    operator = Operator(starling, cluster, cluster.primary)
    cluster.replica.crash()
    cluster.run(3 * TIMEOUT_MS)
    operator.sees("no-extra-voter", "2 of 3")
    operator.sees("autopilot-waiting", at(cluster.replica))
    cluster.replica.start()
    operator.sees_gone("no-extra-voter", "autopilot-waiting", "node-failed")


def test_a_warning_of_the_autopilot(starling):
    cluster = stable_cluster(3)
    operator = Operator(starling, cluster)
    for host, zone in zip(cluster.hosts, "aab", strict=True):
        host.call("CONFIG", "SET", "availability-zone", zone)
    cluster.simulation.run_for(3000)
    operator.sees("autopilot-warning", "2 of 3 primaries")
    cluster.hosts[0].call("CONFIG", "SET", "availability-zone", "c")
    operator.sees_gone("autopilot-warning")


def test_a_stopped_spare_is_not_called_a_primary(starling):
    cluster = stable_cluster(7, 1)
    spare = spare_of(cluster)
    operator = Operator(starling, cluster, next(each for each in cluster.hosts if each is not spare))
    spare.crash()
    cluster.simulation.run_for(2 * TIMEOUT_MS)
    finding = operator.sees("node-failed", f"the node {at(spare)} has failed")
    assert "autopilot removes it" in finding["remedies"][0]["action"]


def test_maxclients_is_raised_through_another_node(starling):
    cluster = Unsharded()
    operator, admin = Operator(starling, cluster, cluster.replica), cluster.client(cluster.primary.host)
    admin.call("CONFIG", "SET", "maxclients", "1")
    operator.follows(operator.sees("no-answer", "max number of clients"), COUNT="500")
    operator.sees_gone("no-answer")
