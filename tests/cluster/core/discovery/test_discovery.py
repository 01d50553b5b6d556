"""Tests joining through seeds, and that the cluster id keeps clusters apart."""

from __future__ import annotations

import pytest

from starling.tools.sim.nodes.cluster import SimHost
from tests.cluster.core.discovery.seeded import LIMIT_MS, Seeded, core, has_logged, restart, wipe

SECOND_SEEDS = "n4:7000 n5:7000 n6:7000"


def founded(count: int = 3, **settings: str) -> Seeded:
    cluster = Seeded(count, cluster_replicas="0", **settings)
    cluster.until_whole()
    return cluster


def add_unseeded(cluster: Seeded) -> SimHost:
    host = cluster.add_host()
    wipe(host, cluster_seeds="", cluster_shards="0")
    return host


def meet(initiator: SimHost, other: SimHost) -> None:
    assert initiator.call("CLUSTER", "MEET", other.host, "7000") == b"OK"


def test_a_node_joins_through_any_one_seed_of_the_same_name() -> None:
    cluster = founded()
    spare, outsider = cluster.add_host(), cluster.add_host()
    wipe(spare, cluster_seeds="gone:7000 n2:7000", cluster_shards="0")
    wipe(outsider, cluster_name="other")
    cluster.until(lambda: core(spare).is_ok, LIMIT_MS)
    assert core(spare).management.cluster_id == core(cluster.hosts[0]).management.cluster_id
    cluster.until_reason(outsider, "has cluster-name '', and this node has 'other'")
    assert not core(outsider).members.others


def test_a_node_joins_a_cluster_that_was_formed_by_hand() -> None:
    cluster = Seeded(3, cluster_seeds="", cluster_shards="0")
    cluster.form(3)
    wipe(cluster.add_host(), cluster_seeds="10.0.0.2:7000")
    cluster.until_whole()
    assert {core(host).management.cluster_id for host in cluster.hosts} == {""}


@pytest.mark.slow
def test_an_idle_cluster_sends_no_hello() -> None:
    cluster = founded(8)
    cluster.run(5000)
    before = [core(host).outbox.messages_sent["hello"] for host in cluster.hosts]
    cluster.run(10_000)
    assert [core(host).outbox.messages_sent["hello"] for host in cluster.hosts] == before


@pytest.mark.parametrize("has_moved", [False, True])
def test_members_bring_back_seeds_that_were_all_wiped(has_moved: bool) -> None:
    cluster = founded(4, cluster_settle_ms="4000")
    ids = cluster.founded_ids()
    for number, host in enumerate(cluster.hosts[:3], 1):
        if has_moved:
            host.host = cluster.network.names[f"n{number}"] = f"10.0.1.{number}"
        wipe(host)
    cluster.until(lambda: all(core(host).management.cluster_id for host in cluster.hosts), LIMIT_MS)
    assert {core(host).management.cluster_id for host in cluster.hosts} == ids


def test_nodes_that_all_have_new_addresses_find_each_other() -> None:
    cluster = founded(5)
    for number, host in enumerate(cluster.hosts, 1):
        host.host = cluster.network.names[f"n{number}"] = f"10.0.1.{number}"
        restart(host)
    addresses = {host.host for host in cluster.hosts}
    cluster.until(
        lambda: all({peer.host for peer in core(host).peers.values()} == addresses for host in cluster.hosts),
        LIMIT_MS,
    )
    cluster.until_whole()


def test_two_clusters_never_merge() -> None:
    cluster = founded()
    for _ in range(3):
        wipe(cluster.add_host(), cluster_seeds=SECOND_SEEDS)
    cluster.until(lambda: all(core(host).is_ok for host in cluster.hosts), LIMIT_MS)
    first, second = cluster.hosts[0], cluster.hosts[3]
    meet(first, second)
    cluster.until(
        lambda: has_logged(first, f"its cluster id is {core(second).management.cluster_id}"), LIMIT_MS
    )
    cluster.network.names["n3"] = second.host
    cluster.until(lambda: bool(core(first).discovery.warnings), LIMIT_MS)
    assert core(first).discovery.warnings[0].startswith("seed n3:7000 belongs to cluster")
    assert [len(core(host).peers) for host in cluster.hosts] == [3] * 6


def test_a_blank_node_ignores_a_foreign_cluster_that_still_has_its_address() -> None:
    cluster = founded(4)
    wipe(cluster.hosts[3], cluster_seeds=SECOND_SEEDS)
    cluster.run(5000)
    assert core(cluster.hosts[3]).management.is_blank


@pytest.mark.parametrize("is_initiator", [False, True])
def test_meet_gives_the_cluster_id_to_a_blank_node_only(is_initiator: bool) -> None:
    cluster = founded()
    member, blank, owner = cluster.hosts[0], add_unseeded(cluster), add_unseeded(cluster)
    owner.call("CLUSTER", "ADDSLOTS", "1")
    for host in (blank, owner):
        meet(*((host, member) if is_initiator else (member, host)))
    cluster.until(lambda: core(blank).is_ok, LIMIT_MS)
    cluster.until(lambda: has_logged(owner if is_initiator else member, "Can't meet the node"), LIMIT_MS)
    assert (core(blank).management.cluster_id, core(owner).management.cluster_id) == (
        core(member).management.cluster_id,
        "",
    )
    assert (len(core(member).peers), len(core(owner).peers)) == (4, 1)


def test_a_soft_reset_leaves_the_cluster_under_a_new_node_id() -> None:
    cluster = founded()
    spare = add_unseeded(cluster)
    meet(spare, cluster.hosts[0])
    cluster.until_whole()
    old_id = core(spare).me.node_id
    assert spare.call("CLUSTER", "RESET") == b"OK"
    assert core(spare).management.is_blank
    assert core(spare).me.node_id != old_id


def test_nodes_found_anew_if_the_cluster_is_wiped_while_one_joins_it() -> None:
    cluster = founded()
    old_ids, joiner = cluster.founded_ids(), cluster.add_host()
    cluster.until(lambda: "meet" in core(joiner).outbox.messages_sent, LIMIT_MS)
    for host in cluster.hosts[:3]:
        wipe(host)
    cluster.until_whole()
    assert cluster.founded_ids().isdisjoint(old_ids)


def test_a_node_joins_again_if_its_only_contact_dies_during_the_handshake() -> None:
    cluster = founded(4)
    contact, joiner = cluster.hosts[3], cluster.add_host()
    wipe(joiner, cluster_seeds="n4:7000")
    cluster.until(lambda: bool(core(joiner).management.cluster_id), LIMIT_MS)
    wipe(contact)
    cluster.until_whole()
    assert core(joiner).discovery.reason == ""
