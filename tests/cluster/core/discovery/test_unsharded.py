"""Tests that sharded and unsharded nodes stay apart, and of the directives of an unsharded node."""

import pytest

from starling.cluster.node.clients.ports import StartError
from tests.cluster.core.discovery.seeded import Seeded, core, has_logged, restart, wipe

pytestmark = pytest.mark.slow

SHARDED = {"cluster_unsharded": "no", "cluster_shards": "3", "cluster_replicas": "0"}
UNSHARDED = {"cluster_unsharded": "yes", "cluster_shards": "0", "cluster_replicas": "2"}
HAS, LACKS = "has cluster-unsharded yes, and this node does not", "lacks cluster-unsharded yes"
BOTH_WAYS = pytest.mark.parametrize(
    ("ours", "theirs", "we_say", "they_say"),
    [(UNSHARDED, SHARDED, LACKS, HAS), (SHARDED, UNSHARDED, HAS, LACKS)],
    ids=["unsharded", "sharded"],
)


@BOTH_WAYS
def test_a_node_of_the_other_kind_joins_neither_by_seeds_nor_by_meet(ours, theirs, we_say, they_say):
    cluster = Seeded(3, **ours)
    cluster.until_whole()
    member, other = cluster.hosts[0], cluster.add_host()
    wipe(other, **theirs)
    cluster.until_reason(other, they_say)
    for source, target, text in ((member, other, we_say), (other, member, they_say)):
        source.world.lines.clear()
        assert source.call("CLUSTER", "MEET", target.host, "7000") == b"OK"
        cluster.run(1000)
        assert has_logged(source, f"Can't meet the node at {target.host}:17000 (cluster bus): it {text}")
    assert (len(core(member).peers), core(other).management.is_blank) == (3, True)


@BOTH_WAYS
def test_a_seed_of_the_other_kind_prevents_founding(ours, theirs, we_say, they_say):
    cluster = Seeded(4, **ours)
    wipe(cluster.hosts[1], **theirs)
    cluster.until_reason(cluster.hosts[0], f"seed n2:7000 {we_say}")
    cluster.until_reason(cluster.hosts[1], they_say)
    cluster.run(3000)
    assert not cluster.founded_ids()
    restart(cluster.hosts[1], **ours)  # Its nodes.conf is blank, and fits either kind.
    cluster.until_whole()


@pytest.mark.parametrize(
    ("ours", "theirs", "text"),
    [(UNSHARDED, SHARDED, "belongs to an unsharded cluster"), (SHARDED, UNSHARDED, "belongs to a sharded")],
)
def test_a_member_cannot_change_its_kind(ours, theirs, text):
    cluster = Seeded(3, **ours)
    cluster.until_whole()
    host = cluster.hosts[0]
    host.crash()
    saved = host.disk.contents["nodes.conf"]
    with pytest.raises(StartError, match=f"nodes.conf {text}"):
        restart(host, **theirs)
    assert host.disk.contents["nodes.conf"] == saved


@pytest.mark.parametrize("replicas", [0, 1, 2])
def test_fewer_than_three_voters_cause_a_warning(replicas):
    cluster = Seeded(3, **UNSHARDED | {"cluster_replicas": str(replicas)})
    cluster.until_whole()
    assert has_logged(cluster.hosts[0], "fewer than 3 voters") == (replicas < 2)
    assert len(core(cluster.hosts[0]).voters.ids) == replicas + 1
