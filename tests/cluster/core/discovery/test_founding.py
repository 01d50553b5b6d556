"""Tests that blank nodes found exactly one cluster, whatever happens to them meanwhile."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.tools.sim.nodes.cluster import SimHost
from tests.cluster.core.discovery.seeded import LIMIT_MS, Seeded, core, has_logged, restart, wipe

pytestmark = pytest.mark.slow


def founder(cluster: Seeded) -> SimHost:
    return min(cluster.hosts[:3], key=lambda host: core(host).me.node_id)


def other_seed(cluster: Seeded) -> SimHost:
    return max(cluster.hosts[:3], key=lambda host: core(host).me.node_id)


def last_node(cluster: Seeded) -> SimHost:
    return cluster.hosts[-1]


def test_blank_nodes_found_a_cluster_without_gossip() -> None:
    cluster = Seeded(7)
    cluster.until_whole()
    cores = [core(host) for host in cluster.hosts]
    assert len(cluster.founded_ids()) == 1
    assert cluster.agree()
    assert sorted(each.me.owned.bit_count() for each in cores) == [0, 0, 0, 0, 5461, 5461, 5462]
    assert [each.local_copy.data.state.is_complete for each in cores if each.me.is_replica] == [True] * 3
    assert not any("rumor" in each.outbox.messages_sent for each in cores)
    cluster.until(lambda: not any(why_not_ready(host.node.server) for host in cluster.hosts), LIMIT_MS)
    cluster.set("key", "value")
    assert cluster.get("key") == b"value"


def test_no_client_is_served_until_every_replica_has_synced() -> None:
    cluster = Seeded()
    restart(cluster.hosts[5], masterauth="wrong")
    cluster.until_reason(cluster.hosts[4], "to sync with its primary")
    cluster.run(6000)
    assert "10.0.0.6:7000 to sync" in why_not_ready(cluster.hosts[0].node.server)
    assert all(host.call("SET", "key", "value").startswith(b"CLUSTERDOWN") for host in cluster.hosts)
    cluster.hosts[5].call("CONFIG", "SET", "masterauth", "")
    cluster.until_whole()


MOMENTS: dict[str, Callable[[Seeded], bool]] = {
    "layout sent": lambda cluster: any(core(host).management.is_founding for host in cluster.hosts),
    "all seated": lambda cluster: all(core(host).management.is_founding for host in cluster.hosts),
    "founder committed": lambda cluster: any(core(host).management.is_committed for host in cluster.hosts),
    "two committed": lambda cluster: sum(core(host).management.is_committed for host in cluster.hosts) > 1,
}


@pytest.mark.parametrize("fault", [restart, wipe])
@pytest.mark.parametrize("victim", [founder, other_seed, last_node])
@pytest.mark.parametrize("moment", MOMENTS)
@pytest.mark.ci_cases(8)
def test_founding_finishes_after_a_fault(
    moment: str, victim: Callable[[Seeded], SimHost], fault: Callable[[SimHost], None]
) -> None:
    cluster = Seeded(cluster_settle_ms="0")
    cluster.until(lambda: MOMENTS[moment](cluster), LIMIT_MS)
    fault(victim(cluster))
    founded: set[str] = set()
    cluster.until(lambda: founded.update(cluster.founded_ids()) or cluster.is_whole(), LIMIT_MS)
    assert len(founded) == 1
    cluster.set("key", "value")


def test_a_commit_that_only_the_wiped_founder_knew_of_is_voided() -> None:
    cluster = Seeded(cluster_write_acks="1")
    cluster.until(lambda: MOMENTS["founder committed"](cluster), LIMIT_MS)
    first = founder(cluster)
    attempt, former_ids = core(first).management.cluster_id, {core(host).me.node_id for host in cluster.hosts}
    cluster.network.cut([first.host], [host.host for host in cluster.hosts if host is not first])
    cluster.run(1000)
    assert cluster.founded_ids() == set()
    wipe(first)
    cluster.network.heal()
    cluster.until_whole()
    assert attempt not in cluster.founded_ids()
    assert former_ids.isdisjoint(core(first).members.ids)
    assert all(former_ids.isdisjoint(core(host).votes.records) for host in cluster.hosts)


def test_two_wiped_seeds_do_not_found_again_behind_a_partition() -> None:
    cluster = Seeded(cluster_replicas="0")
    cluster.until_whole()
    founded, kept = cluster.founded_ids(), cluster.hosts[2]
    wiped = [host for host in cluster.hosts if host is not kept]
    cluster.network.cut([kept.host], [host.host for host in wiped])
    for host in wiped:
        wipe(host)
    cluster.run(8000)
    assert {core(host).discovery.reason for host in wiped} == {"seed n3:7000 does not answer"}
    cluster.network.heal()
    cluster.until(lambda: {core(host).management.cluster_id for host in wiped} == founded, LIMIT_MS)


def test_stale_dns_does_not_make_another_blank_node_a_seed() -> None:
    cluster = Seeded()
    cluster.network.names["n3"] = "10.0.0.6"
    for number, host in enumerate(cluster.hosts, 1):
        restart(host, cluster_announce_hostname=f"n{number}.example")
    cluster.run(5000)
    reason = core(cluster.hosts[0]).discovery.reason
    assert reason == "seed n3:7000 leads to the node with the hostname n6.example"
    cluster.network.names["n3"] = "10.0.0.3"
    cluster.until_whole()


@pytest.mark.parametrize(
    ("directive", "value", "reason"),
    [
        ("cluster-name", "other", "has cluster-name 'other', and this node has ''"),
        ("cluster-seeds", "n1:7000 n2:7000", "has a different list of cluster-seeds"),
        ("cluster-replicas", "2", "has cluster-shards 3 with cluster-replicas 2, and this node has"),
        ("cluster-shards", "0", "has no cluster-shards"),
        ("cluster-found", "no", "has cluster-found no"),
    ],
)
def test_a_seed_with_other_directives_is_named(directive: str, value: str, reason: str) -> None:
    cluster = Seeded()
    seed = cluster.hosts[1]
    before = seed.call("CONFIG", "GET", directive)[1]
    assert seed.call("CONFIG", "SET", directive, value) == b"OK"
    cluster.run(3000)
    assert has_logged(cluster.hosts[4], f"Not in a cluster yet: seed n2:7000 {reason}")
    assert not any(core(host).management.cluster_id for host in cluster.hosts)
    assert seed.call("CONFIG", "SET", directive, before) == b"OK"
    cluster.until_whole()


def test_every_node_says_what_is_missing() -> None:
    cluster = Seeded(4)
    del cluster.network.names["n2"]
    cluster.until_reason(cluster.hosts[3], "seed n2:7000 does not resolve")
    cluster.network.names["n2"] = "10.0.0.1"
    cluster.until_reason(cluster.hosts[3], "seeds n1:7000 and n2:7000 lead to the same node")
    cluster.network.names["n2"] = "10.0.0.2"
    for host in cluster.hosts:
        cluster.until_reason(host, "needs 2 more nodes")
    cluster.add_host()
    cluster.add_host()
    cluster.until_whole()


def test_a_seed_with_keys_neither_founds_nor_loses_them() -> None:
    cluster = Seeded(7, cluster_require_full_coverage="no")
    seed = cluster.hosts[0]
    seed.call("CLUSTER", "ADDSLOTS", "12539")
    assert seed.call("SET", "key", "value") == b"OK"
    seed.call("CLUSTER", "FLUSHSLOTS")
    seed.call("CLUSTER", "DELSLOTS", "12539")
    cluster.run(4000)
    assert "seed n1:7000 is not blank" in core(cluster.hosts[1]).discovery.reason
    assert "has keys, slots or members of its own" in core(seed).discovery.reason
    assert seed.call("DBSIZE") == 1


def test_zones_with_non_ascii_names_are_told_apart() -> None:
    cluster = Seeded()
    zones = {}
    for host, zone in zip(cluster.hosts, ["北京"] * 3 + ["上海"] * 3, strict=True):
        host.call("CONFIG", "SET", "availability-zone", zone)
        zones[core(host).me.node_id] = core(host).settings.zone
    cluster.until_whole()
    assert all(zone.isascii() for zone in zones.values())
    replicas = [peer for peer in core(cluster.hosts[0]).peers.values() if peer.primary_id]
    assert [zones[peer.node_id] != zones[peer.primary_id] for peer in replicas] == [True] * 3


def test_founding_works_with_a_secret_and_without_udp() -> None:
    cluster = Seeded(cluster_secret="0123456789abcdef")
    cluster.until_whole()
    cluster = Seeded()
    cluster.network.conditions.loss = 1.0
    cluster.until_whole()
    assert len(cluster.founded_ids()) == 1


def test_a_founder_that_has_stalled_is_not_said_to_wait_for_itself() -> None:
    cluster = Seeded(4)
    founder = min(cluster.hosts[:3], key=lambda host: core(host).me.node_id)
    cluster.until_reason(founder, "needs 2 more nodes")
    cluster.simulation.run_for(100)  # No Hello of its own may be under way.
    founder.world.pause()
    cluster.simulation.run_for(4000)
    founder.world.resume()
    cluster.until(lambda: "is contacting the seeds again" in core(founder).discovery.reason, 1000)
    cluster.until_reason(founder, "needs 2 more nodes")
