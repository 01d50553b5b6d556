from __future__ import annotations

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.members import membership
from tests.tools.lib.fake_cluster import HOST, FakeCluster, FakeNode, three_primaries, with_replicas


def join(fake: FakeCluster) -> list[str]:
    """Adds node 9 to the cluster as a primary, and returns the reported messages."""
    messages = list[str]()
    fake.add_empty(9)
    assert membership.add_node(fake.cluster(1), (HOST, 9), None, messages.append) == fake.nodes[9].id
    return messages


def test_a_primary_joins(fake) -> None:
    assert join(fake) == []
    assert all(node.known == {1, 2, 3, 9} for node in fake.nodes.values())


def test_a_new_node_is_given_the_clusters_secret(fake) -> None:
    fake.nodes[1].secret = "of the cluster"
    messages = join(fake)
    assert fake.nodes[9].secret == "of the cluster"
    assert fake.sent("CONFIG REWRITE") == [9]
    assert len(messages) == 1


def test_a_new_primary_is_given_the_clusters_functions(fake) -> None:
    fake.nodes[1].functions = "lib"
    messages = join(fake)
    assert fake.nodes[9].functions == "lib"
    assert messages == ["127.0.0.1:9 now has the cluster's functions"]


def test_functions_of_a_new_node_are_not_mixed_with_the_clusters(fake) -> None:
    fake.nodes[9] = FakeNode(9, known={9}, functions="other")
    with pytest.raises(AdminError, match="it has other functions"):
        membership.add_node(fake.cluster(1), (HOST, 9), None, print)
    assert fake.sent("CLUSTER MEET") == []


def test_node_that_rejects_writes_joins_without_the_functions(fake) -> None:
    fake.nodes[1].functions = "lib"
    fake.fail_once[9, "FUNCTION RESTORE"] = "NOREPLICAS Not enough good replicas to write."
    messages = join(fake)
    assert fake.nodes[1].known == {1, 2, 3, 9}
    assert "cannot copy the cluster's functions" in messages[0]


def test_replica_joins_the_primary_with_fewest_replicas() -> None:
    fake = with_replicas()
    fake.add_empty(9)
    cluster = fake.cluster(1)
    membership.add_node(cluster, (HOST, 9), membership.primary_with_fewest_replicas(cluster), print)
    assert fake.nodes[9].primary_id == fake.nodes[3].id


def test_a_node_with_slots_is_not_removed(fake) -> None:
    cluster = fake.cluster(1)
    with pytest.raises(AdminError, match="owns 5461 slots"):
        membership.del_node(cluster, cluster.find("127.0.0.1:1"), lambda line: None)
    assert fake.sent("CLUSTER FORGET") == []


def test_replicas_of_a_removed_primary_move_to_other_primaries() -> None:
    fake = with_replicas()
    fake.nodes[2].slots |= fake.nodes[1].slots
    fake.nodes[1].slots, fake.nodes[1].keys = set(), {}
    cluster, messages = fake.cluster(2), list[str]()
    membership.del_node(cluster, cluster.find("127.0.0.1:1"), messages.append)
    assert fake.nodes[4].primary_id == fake.nodes[3].id
    assert len(messages) == 1
    assert fake.sent("CLUSTER RESET") == [1]
    assert fake.log[-1][1] == "CLUSTER RESET SOFT", "or it would gossip itself back in"
    assert all(1 not in node.known for port, node in fake.nodes.items() if port != 1)


def test_a_dead_node_is_forgotten_and_not_reset() -> None:
    fake = with_replicas()
    fake.nodes[4].is_down = True
    fake.nodes[4].flags.add("fail")
    cluster, messages = fake.cluster(1), list[str]()
    with pytest.raises(AdminError, match="no node"):
        cluster.find("127.0.0.1:4")
    membership.del_node(cluster, cluster.find("127.0.0.1:4", with_absent=True), messages.append)
    assert all(4 not in node.known for port, node in fake.nodes.items() if port != 4)
    assert fake.sent("CLUSTER RESET") == []
    assert "could not be reset" in messages[0]


def test_a_dead_primary_with_slots_is_kept() -> None:
    fake = with_replicas()
    fake.nodes[1].is_down = True
    cluster = fake.cluster(2)
    with pytest.raises(AdminError, match="--with-unreachable-primaries"):
        membership.del_node(cluster, cluster.find("127.0.0.1:1", with_absent=True), lambda _: None)


def test_del_node_tolerates_a_node_that_already_forgot_it() -> None:
    fake = with_replicas()
    cluster = fake.cluster(1)
    fake.nodes[3].known.discard(4)
    membership.del_node(cluster, cluster.find("127.0.0.1:4"), lambda line: None)
    assert fake.nodes[4].known == {4}


def test_a_refused_del_node_leaves_the_member_known_to_all() -> None:
    fake = with_replicas()
    cluster = fake.cluster(1)
    fake.fail_once[3, "CLUSTER FORGET"] = "TRYAGAIN Slots are being handed over"
    with pytest.raises(AdminError, match="handed over"):
        membership.del_node(cluster, cluster.find("127.0.0.1:4"), lambda line: None)
    assert fake.sent("CLUSTER MEET") == fake.sent("CLUSTER FORGET")[:-1] == [1, 2]


def test_del_node_is_undone_if_a_member_goes_down_meanwhile() -> None:
    fake = with_replicas()
    cluster = fake.cluster(1)
    fake.nodes[3].is_down = True
    with pytest.raises(AdminError):
        membership.del_node(cluster, cluster.find("127.0.0.1:4"), lambda line: None)
    assert fake.sent("CLUSTER MEET") == [1, 2]
    assert fake.sent("CLUSTER RESET") == []


def test_a_failover_waits_for_the_new_role() -> None:
    fake = with_replicas()
    membership.failover(fake.client((HOST, 4)), "TAKEOVER")
    assert fake.sent("CLUSTER FAILOVER TAKEOVER") == [4]
    assert fake.nodes[4].primary_id is None


def test_a_primary_cannot_take_over() -> None:
    with pytest.raises(AdminError, match="is a primary; give the address of one of its replicas"):
        membership.failover(three_primaries().client((HOST, 1)), "")


def test_forget_is_retried_on_a_loading_node() -> None:
    fake = with_replicas()
    fake.fail_once[(4, "CLUSTER FORGET")] = "LOADING Redis is loading the dataset in memory"
    cluster = fake.cluster(1)
    membership.del_node(cluster, cluster.find("127.0.0.1:5"), lambda line: None)
    assert all(5 not in node.known for port, node in fake.nodes.items() if port != 5)


def test_a_primary_without_slots_is_not_removed_while_it_imports_or_has_keys(fake):
    fake.nodes[3].slots.clear()
    fake.nodes[3].other_databases = {2: {0: {b"k": b"v"}}}
    fake.nodes[1].migrating[0] = fake.nodes[3].id
    for reason in (r"is importing slots \[0\]", "still has keys: 1 in database 2"):
        cluster = fake.cluster(1)
        with pytest.raises(AdminError, match=reason):
            membership.del_node(cluster, cluster.find(fake.nodes[3].id), print)
        fake.nodes[1].migrating.clear()
    assert not fake.sent("CLUSTER FORGET")
