"""Tests that the majorities of a sharded cluster overlap while its voters change."""

from __future__ import annotations

import pytest

from starling.protocol.gossip.codec import decode, encode
from starling.protocol.gossip.messages import Vote
from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.network import Conditions
from tests.cluster.node.replication.shard import AOF, KEY, Shard
from tests.cluster.node.simulated import Cluster, config_set, crash_all, owns_slots, power_off, start_all
from tests.support.managed import id_of

pytestmark = pytest.mark.slow


def cluster_of(shards=3, replicas=1, **settings):
    cluster = Shard(shards, replicas, cluster_write_acks="1", **{"cluster_node_timeout": "1000"} | settings)
    cluster.run(1500)
    cluster.write()
    return cluster


def regroup(cluster, *hosts):
    cluster.network.heal()
    cluster.isolate(*hosts)


def try_writes(cluster, host, count=7):
    """Returns the values whose writes were acknowledged."""
    values = [f"{host.host}-{number}".encode() for number in range(count)]
    return [
        each
        for each in values
        if cluster.run(300) or not isinstance(host.call("RPUSH", KEY, each), ErrorReply)
    ]


def assert_kept(cluster, values):
    cluster.network.heal()
    cluster.until(cluster.agree, 30_000)
    cluster.until(lambda: all(map(cluster.is_ok, cluster.alive())), 30_000)
    cluster.run(3000)
    assert {*cluster.written, *values} <= {*cluster.owner().call("LRANGE", KEY, "0", "-1")}


def wait_for_voters(cluster, hosts):
    wanted = tuple(sorted(map(id_of, hosts)))
    lists = lambda: [host.node.core.voters.saved for host in cluster.alive()]  # noqa: E731
    cluster.until(lambda: all(each.agreed.ids == wanted and not each.accepted for each in lists()), 30_000)


def add_nodes(cluster, count):
    hosts = [cluster.add_host() for _ in range(count)]
    for host in hosts:
        host.call("CLUSTER", "MEET", cluster.primary.host, str(PORT))
    cluster.run(1000)
    return hosts


def test_two_replaced_primaries_cannot_vote_each_other_back_in_at_the_cost_of_writes(monkeypatch):
    cluster = cluster_of(5, 2)
    a, b, c, d, e = cluster.hosts[:5]
    config_set(cluster.hosts[10:], "cluster-replica-no-failover", "yes")
    candidates, votes = cluster.hosts[5:7], set()
    for core in (host.node.core for host in candidates):

        def receive(now_ms, source, message, core=core, receive=core.receive):
            if isinstance(message, Vote):
                if message.sender == id_of(e):
                    return
                votes.add((core.me.node_id, message.sender))
            receive(now_ms, source, message)

        monkeypatch.setattr(core, "receive", receive)
    cluster.isolate(a, b)
    cluster.until(lambda: len(votes) == 4, 10_000)
    regroup(cluster, a, b, c, d)
    monkeypatch.undo()
    cluster.until(lambda: all(map(owns_slots, candidates)), 2000)
    cluster.run(8000)
    assert_kept(cluster, try_writes(cluster, candidates[0]))


def test_primaries_that_gain_their_first_slots_at_once_do_not_elect_a_lagging_replica():
    cluster = cluster_of(3, 2, cluster_require_full_coverage="no", cluster_replica_validity_factor="0")
    new, lagging = add_nodes(cluster, 4), cluster.replica
    cluster.isolate(lagging, *new)
    for slot, host in enumerate(new, 16380):
        assert host.call("CLUSTER", "DELSLOTS", str(slot)) == b"OK"
        assert host.call("CLUSTER", "BUMPEPOCH").startswith(b"BUMPED")
        assert host.call("CLUSTER", "ADDSLOTS", str(slot)) == b"OK"
    values = try_writes(cluster, cluster.primary)
    assert values
    cluster.run(8000)
    assert not owns_slots(lagging)
    assert_kept(cluster, values)


def test_slots_that_move_to_several_new_primaries_at_once_bring_the_records_along():
    cluster = cluster_of(3, 2, cluster_replica_validity_factor="0")
    new, lagging, source = add_nodes(cluster, 8), cluster.replica, cluster.hosts[2]
    for primary, replica in zip(new[:4], new[4:], strict=True):
        replica.call("CLUSTER", "REPLICATE", id_of(primary))
    cluster.network.cut([cluster.primary.host], [host.host for host in (lagging, *new)])
    values = try_writes(cluster, cluster.primary)
    assert values
    for slot, host in enumerate(new[:4], 16380):
        move = "SLOTSRANGE", str(slot), str(slot), "NODE", id_of(host)
        assert source.call("CLUSTER", "MIGRATESLOTS", *move) == b"OK"
    cluster.until(lambda: len(lagging.node.core.voters.ids) == 7, 10_000)
    cluster.run(1000)
    regroup(cluster, lagging, *new)
    cluster.run(8000)
    assert not owns_slots(lagging)
    assert_kept(cluster, values)


def test_primaries_that_lose_their_last_slots_at_once_leave_the_records_behind():
    cluster = cluster_of(5, 2, cluster_replica_validity_factor="0")
    (a, b, c, *drained), (lagging, in_sync) = cluster.hosts[:5], cluster.replicas
    cluster.network.cut([a.host, in_sync.host], [host.host for host in (lagging, b, c)])
    values = try_writes(cluster, a)
    assert values
    for host in drained:
        [slots] = host.node.core.queries.slot_ranges(id_of(host))
        assert host.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *map(str, slots), "NODE", id_of(b)) == b"OK"
    cluster.until(lambda: len(lagging.node.core.voters.ids) == 3, 20_000)
    regroup(cluster, a, in_sync)
    cluster.run(8000)
    assert not owns_slots(lagging)
    assert_kept(cluster, values)


@pytest.mark.parametrize("fast_failover", ["no", "yes"])
def test_each_primary_can_die_as_soon_as_the_last_is_replaced(fast_failover):
    cluster = cluster_of(3, 2, cluster_fast_failover=fast_failover)
    for host in cluster.hosts[:3]:
        host.crash()
        cluster.until(lambda: sum(map(owns_slots, cluster.alive())) == 3, 10_000)
    wait_for_voters(cluster, filter(owns_slots, cluster.alive()))
    assert_kept(cluster, [])
    cluster.write()


@pytest.mark.parametrize("victims", ["proposer", "voters", "all"])
def test_a_change_is_completed_after_a_power_cut(victims):
    cluster = cluster_of(**AOF)
    cluster.send(cluster.replica.host, "CLUSTER", "FAILOVER", "FORCE")
    cluster.until(lambda: cluster.hosts[1].node.core.voters.saved.accepted is not None, 2000)
    hosts = {"proposer": [cluster.replica], "voters": cluster.hosts[:3], "all": cluster.hosts}[victims]
    power_off(hosts, cluster.simulation.random)
    cluster.run(2000)
    start_all(hosts)
    assert_kept(cluster, [])
    wait_for_voters(cluster, filter(owns_slots, cluster.hosts))
    cluster.write()


def test_a_replaced_primary_ends_its_migration_although_its_shard_has_dissolved():
    cluster = cluster_of(4)
    source, target = cluster.hosts[:2]
    cluster.send(source.host, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "4095", "NODE", id_of(target))
    cluster.until(lambda: target.node.core.me.owned & 1, 5000)
    cluster.isolate(source)
    cluster.until(lambda: cluster.replica.node.core.me.primary_id == id_of(target), 20_000)
    assert_kept(cluster, [])
    cluster.until(lambda: not source.node.core.slot_map.own_migrations, 20_000)


def test_other_shards_keep_their_read_leases_during_a_change():
    cluster = cluster_of(cluster_fast_failover="no")
    core = cluster.hosts[1].node.core
    cluster.send(cluster.replica.host, "CLUSTER", "FAILOVER")
    assert not cluster.simulation.run_until(lambda: core.read_lease_ends_ms() < core.now_ms, 3000)
    ids = " ".join(sorted(map(id_of, cluster.hosts[1:4])))
    assert f"cluster_voter_ids:{ids}\r\n".encode() in cluster.hosts[5].call("CLUSTER", "INFO")


def test_the_longest_node_timeout_fits_into_a_change():
    cluster = cluster_of(**AOF)
    cluster.changed["cluster-node-timeout"] = str(2**63 - 1)
    cluster.restart(cluster.hosts[1])
    cluster.run(3000)
    cluster.replica.call("CLUSTER", "FAILOVER")
    cluster.until(lambda: owns_slots(cluster.replica), 5000)
    state = cluster.hosts[1].node.core._components.agreement._states.own()
    assert decode(encode(state)) == state


def test_a_takeover_revives_a_cluster_that_has_lost_most_voters():
    cluster = cluster_of(3, 2)
    crash_all(cluster.hosts[:2])
    assert cluster.replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    cluster.until(lambda: sum(map(owns_slots, cluster.alive())) == 3, 20_000)
    wait_for_voters(cluster, filter(owns_slots, cluster.alive()))
    assert_kept(cluster, [])
    cluster.write()


def test_forgetting_most_voters_revives_the_cluster():
    cluster = cluster_of()
    lost = [host for host in cluster.hosts if host not in (cluster.primary, cluster.replica)]
    for host in lost:
        host.crash()
        for survivor in (cluster.primary, cluster.replica):
            assert survivor.call("CLUSTER", "FORGET", id_of(host)) == b"OK"
    assert cluster.primary.call("CLUSTER", "ADDSLOTSRANGE", "5461", "16383") == b"OK"
    wait_for_voters(cluster, [cluster.primary])
    assert_kept(cluster, [])
    cluster.write()


@pytest.mark.parametrize("wait_ms", [0, 3000])
def test_taking_the_slots_of_most_voters_revives_the_cluster(wait_ms):
    cluster = cluster_of()
    crash_all((*cluster.hosts[1:3], *cluster.hosts[4:]))
    cluster.run(wait_ms)
    cluster.primary.call("CLUSTER", "DELSLOTSRANGE", "5461", "16383")
    cluster.primary.call("CLUSTER", "ADDSLOTSRANGE", "5461", "16383")
    cluster.primary.call("CLUSTER", "BUMPEPOCH")
    wait_for_voters(cluster, [cluster.primary])
    assert_kept(cluster, [])
    cluster.write()


def test_a_takeover_keeps_a_list_that_has_its_majority():
    cluster = cluster_of()
    version = cluster.replica.node.core.voters.saved.agreed.version
    assert cluster.replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    wait_for_voters(cluster, cluster.hosts[1:4])
    assert cluster.replica.node.core.voters.saved.agreed.version == version + 1


def test_a_cluster_has_a_list_only_once_it_uses_write_acks():
    cluster = Shard()
    assert b"voterList" not in cluster.primary.disk.contents["nodes.conf"]
    cluster.hosts[2].call("CONFIG", "SET", "cluster-write-acks", "1")
    wait_for_voters(cluster, cluster.hosts[:3])


def test_a_reset_node_takes_no_list_to_its_next_cluster():
    cluster = cluster_of()
    assert cluster.replica.call("CLUSTER", "RESET") == b"OK"
    assert b"voterList" not in cluster.replica.disk.contents["nodes.conf"]


@pytest.mark.parametrize("seed", range(3))
def test_proposers_do_not_keep_interrupting_each_other_on_a_slow_network(seed):
    cluster = Cluster(seed, 5, real_defaults=True, cluster_node_timeout="3000")
    cluster.network.conditions = Conditions(latency_us=150_000, jitter_us=300_000)
    cluster.form(5)
    began_us = cluster.simulation.now_us
    wait_for_voters(cluster, cluster.hosts)
    assert cluster.simulation.now_us - began_us < 4_000_000
    assert cluster.ask("RPUSH", KEY, "a") == 1
