"""CLUSTER FORGET lasts, reaches every member, and can be taken back."""

import random

import pytest

from starling.cluster.core import nodes_format
from starling.cluster.core.admin_commands import Forget, Reset
from starling.cluster.core.membership.forgetting import OBJECTION_MS
from starling.protocol.gossip.messages import TOMBSTONES_MAX, Tombstone
from tests.cluster.core.recorded import formed
from tests.cluster.core.single_core import make_core, node_id

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster():
    """n1 to n3 are the primaries of n4 to n6."""
    return formed(3, 1, run_ms=1000)


def listing(cluster, node):
    """Returns the names of the other running nodes that list a node id."""
    cores = {each.name: each.core for each in cluster.running()}
    return [name for name, core in cores.items() if node in core.peers and core.me.node_id != node]


def forget(cluster, name, *senders):
    for sender in senders:
        assert cluster.run_admin(sender, Forget(cluster.id(name))) == "OK"


def add(cluster, name, via):
    cluster.meet(name, via)
    cluster.until(lambda: cluster.agree() and len(listing(cluster, cluster.id(name))) == 5, 10_000)


@pytest.mark.parametrize("fate", ["dead", "running", "reset"])
@pytest.mark.parametrize("absent", ["n3", "n5"])
def test_a_member_that_was_down_does_not_bring_a_node_back(cluster, fate, absent):
    gone, others = cluster.id("n6"), sorted({"n1", "n2", "n3", "n4", "n5"} - {absent})
    cluster.kill(absent)
    forget(cluster, "n6", *others)
    if fate == "dead":
        cluster.kill("n6")
    elif fate == "reset":
        cluster.run_admin("n6", Reset(hard=False, keys=0))
    for name in others:
        cluster.power_cut(name)
    for name in others:
        cluster.restart(name)
    cluster.run(OBJECTION_MS + 1000)
    cluster.restart(absent)
    cluster.until(lambda: not listing(cluster, gone), 5000)
    cluster.run(OBJECTION_MS + 5000)
    assert not listing(cluster, gone)
    assert all(cluster.core(name).is_ok for name in (*others, absent))


def test_a_member_that_returns_drops_a_primary_that_has_lost_its_slots(cluster):
    gone = cluster.id("n3")
    cluster.kill("n4")
    cluster.kill("n3")
    cluster.until(lambda: all(cluster.owner(16000, name) == "n6" for name in ("n1", "n2", "n5")), 10_000)
    forget(cluster, "n3", "n1")
    cluster.restart("n3")
    cluster.restart("n4")
    cluster.until(lambda: not listing(cluster, gone), 10_000)


def test_one_forget_reaches_all_members_and_can_be_repeated(cluster):
    forget(cluster, "n6", "n1")
    cluster.until(lambda: not listing(cluster, cluster.id("n6")), 5000)
    forget(cluster, "n6", "n1", "n2")


@pytest.mark.parametrize(("sender", "receiver"), [("n6", "n2"), ("n2", "n6")])
def test_one_meet_adds_the_node_again_also_for_a_member_that_is_down(cluster, sender, receiver):
    replica = cluster.id("n6")
    for _ in range(2):
        forget(cluster, "n6", "n1", "n2", "n3", "n4", "n5")
        cluster.kill("n5")
        cluster.meet(sender, receiver)
        cluster.until(lambda: len(listing(cluster, replica)) == 4, 5000)
        cluster.restart("n5")
        cluster.until(lambda: len(listing(cluster, replica)) == 5 and cluster.agree(), 5000)
    assert cluster.core("n1").peers[replica].primary_id == cluster.id("n3")


def test_a_node_that_joined_after_the_removal_can_add_the_node_again(cluster):
    forget(cluster, "n6", "n1", "n2", "n3", "n4", "n5")
    cluster.add("n7")
    cluster.meet("n7", "n1")
    cluster.until(lambda: len(cluster.core("n7").peers) == 6, 5000)
    cluster.meet("n6", "n7")
    cluster.until(lambda: len(listing(cluster, cluster.id("n6"))) == 6, 5000)


def test_a_node_that_has_forgotten_all_others_removes_none_when_it_returns(cluster):
    cluster.add("n7")
    cluster.meet("n7", "n1")
    cluster.until(cluster.agree, 5000)
    for name in "n1", "n2", "n3", "n4", "n5", "n6":
        forget(cluster, name, "n7")
    cluster.meet("n7", "n1")
    cluster.run(5000)
    assert {len(each.core.peers) for each in cluster.running()} == {7}


def test_a_serving_primary_that_one_node_forgets_stays_and_returns_there(cluster):
    forget(cluster, "n3", "n1")
    cluster.run(OBJECTION_MS - 1000)
    assert listing(cluster, cluster.id("n3")) == ["n2", "n4", "n5", "n6"]
    assert cluster.servers(16000) == ["n3"]
    cluster.until(lambda: cluster.agree() and cluster.core("n1").is_ok, 10_000)


def test_a_primary_that_all_have_forgotten_returns_with_its_slots_after_a_meet(cluster):
    forget(cluster, "n3", "n1", "n2", "n4", "n5")
    cluster.run(10_000)
    add(cluster, "n3", "n1")
    cluster.until_all(lambda core: core.is_ok, 10_000)
    assert cluster.servers(16000) == ["n3"]


def test_a_failed_primary_is_replaced_before_it_is_forgotten(cluster):
    cluster.kill("n3")
    forget(cluster, "n3", "n4")
    cluster.until(lambda: cluster.servers(16000) == ["n6"], 10_000)
    cluster.until(lambda: not listing(cluster, cluster.id("n3")), 5000)


def test_all_nodes_keep_the_same_latest_tombstones():
    entries = [Tombstone(node_id(number), 1, number) for number in range(1, TOMBSTONES_MAX + 101)]
    for seed in range(2):
        tombstones, shuffled = make_core().state.tombstones, random.Random(seed).sample(entries, len(entries))
        for part in shuffled[:3000], shuffled[3000:], entries[:100]:
            tombstones.merge(part)
        assert tombstones.entries == tuple(entries[100:])


@pytest.mark.parametrize(
    "value", ["x:1:1", f"{node_id(1)}:1", f"{node_id(1)}:-1:1", f"{node_id(1)}:1:{1 << 64}"]
)
def test_a_damaged_tombstone_is_refused(value):
    text = nodes_format.saved_text(make_core().state).replace(" end 1", f" forgotten {value} end 1")
    with pytest.raises(nodes_format.CorruptNodesConf, match="bad forgotten"):
        nodes_format.parse(text)
