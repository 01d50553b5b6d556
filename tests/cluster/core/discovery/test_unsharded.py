"""Tests that a cluster's kind comes from its founding, and not from the directives of its nodes."""

from dataclasses import replace

import pytest

from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.messages import Meet, Welcome
from starling.protocol.spread import ALL_SPREAD, NONE_SPREAD
from tests.cluster.core.discovery.seeded import Seeded, core, has_logged, restart, wipe

pytestmark = pytest.mark.slow

SHARDED = {"cluster_unsharded": "no", "cluster_shards": "3", "cluster_replicas": "0"}
UNSHARDED = {"cluster_unsharded": "yes", "cluster_shards": "0", "cluster_replicas": "2"}
BOTH_WAYS = pytest.mark.parametrize(
    ("ours", "theirs", "spread"),
    [(UNSHARDED, SHARDED, NONE_SPREAD), (SHARDED, UNSHARDED, ALL_SPREAD)],
    ids=["unsharded", "sharded"],
)


@BOTH_WAYS
@pytest.mark.parametrize("way", ["seeds", "meets", "is met"])
def test_a_blank_node_takes_the_kind_of_the_cluster_that_it_joins(ours, theirs, spread, way):
    cluster = Seeded(3, **ours)
    cluster.until_whole()
    member, other = cluster.hosts[0], cluster.add_host()
    wipe(other, **theirs, **({} if way == "seeds" else {"cluster_seeds": "n9:7000"}))
    if way != "seeds":
        source, target = (other, member) if way == "meets" else (member, other)
        assert source.call("CLUSTER", "MEET", target.host, "7000") == b"OK"
    cluster.until(lambda: core(other).members.others, 5000)
    assert core(other).management.spread == spread
    cluster.until_whole()
    cluster.run(3000)
    assert core(other).voters.ids == core(member).voters.ids


@BOTH_WAYS
def test_seeds_that_want_different_shapes_found_nothing(ours, theirs, spread):
    cluster = Seeded(4, **ours)
    wipe(cluster.hosts[1], **theirs)
    cluster.until_reason(cluster.hosts[0], "seed n2:7000 has cluster-shards")
    cluster.run(3000)
    assert not cluster.founded_ids()
    restart(cluster.hosts[1], **ours)
    cluster.until_whole()
    assert {core(each).management.spread for each in cluster.hosts} == {spread}


@BOTH_WAYS
def test_a_member_keeps_its_kind_when_its_directives_change(ours, theirs, spread):
    cluster = Seeded(3, **ours)
    cluster.until_whole()
    host = cluster.hosts[0]
    voters = core(host).voters.ids
    restart(host, **theirs)
    assert (core(host).management.spread, core(host).voters.ids) == (spread, voters)
    cluster.until_whole()


def test_two_shards_are_founded_with_a_majority_in_the_home_shard():
    cluster = Seeded(4, cluster_shards="2", cluster_replicas="1")
    cluster.until_whole()
    view = core(cluster.hosts[0])
    home_id = view.owners[0].node_id
    assert (len(view.members.primary_ids), len(view.voters.ids)) == (2, 3)
    assert {home_id, *view.members.replica_index.of(home_id)} < {*view.voters.ids}
    assert view.management.spread == ALL_SPREAD


@pytest.mark.parametrize("directives", [SHARDED, UNSHARDED], ids=["sharded", "unsharded"])
def test_a_node_of_release_2_0_cannot_join_a_cluster_with_whole_databases(directives, monkeypatch):
    cluster = Seeded(3, **UNSHARDED)
    cluster.until_whole()
    other, send = cluster.add_host(), Outbox.send
    wipe(other, **directives)

    def send_as_2_0(outbox, to, message, **options):
        is_old = outbox is core(other).outbox and isinstance(message, Meet | Welcome)
        send(outbox, to, replace(message, spread=None) if is_old else message, **options)

    monkeypatch.setattr(Outbox, "send", send_as_2_0)
    cluster.run(3000)
    assert any(has_logged(each, "it runs release 2.0") for each in cluster.hosts)
    assert core(other).management.is_blank


@pytest.mark.parametrize("replicas", [0, 1, 2])
def test_fewer_than_three_voters_cause_a_warning(replicas):
    cluster = Seeded(3, **UNSHARDED | {"cluster_replicas": str(replicas)})
    cluster.until_whole()
    assert has_logged(cluster.hosts[0], "fewer than 3 voters") == (replicas < 2)
    assert len(core(cluster.hosts[0]).voters.ids) == replicas + 1
