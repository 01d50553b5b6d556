from __future__ import annotations

import pytest

from starling.tools.admin import membership
from starling.tools.admin.client import AdminError
from tests.tools.admin.flock import HOST, Flock, Node, three, with_replicas


def join(flock: Flock) -> list[str]:
    """Node 9 becomes a primary of it; what was said about that."""
    said = list[str]()
    assert membership.add_node(flock.cluster(1), (HOST, 9), None, said.append) == flock.nodes[9].id
    return said


def test_a_primary_joins() -> None:
    flock = three()
    flock.nodes[9] = Node(9, known={9})
    assert join(flock) == []
    assert all(node.known == {1, 2, 3, 9} for node in flock.nodes.values())


def test_a_new_node_is_given_the_clusters_secret() -> None:
    flock = three()
    flock.nodes[1].secret = "of the cluster"
    flock.nodes[9] = Node(9, known={9})
    said = join(flock)
    assert flock.nodes[9].secret == "of the cluster"
    assert flock.sent("CONFIG REWRITE") == [9]
    assert len(said) == 1


def test_a_new_primary_is_given_the_clusters_functions() -> None:
    flock = three()
    flock.nodes[1].functions = "lib"
    flock.nodes[9] = Node(9, known={9})
    said = join(flock)
    assert flock.nodes[9].functions == "lib"
    assert said == ["127.0.0.1:9 now has the cluster's functions"]


def test_functions_of_a_new_node_are_not_mixed_with_the_clusters() -> None:
    flock = three()
    flock.nodes[9] = Node(9, known={9}, functions="other")
    with pytest.raises(AdminError, match="it has other functions"):
        membership.add_node(flock.cluster(1), (HOST, 9), None, print)
    assert flock.sent("CLUSTER MEET") == []


def test_a_node_that_takes_no_writes_yet_joins_without_functions() -> None:
    flock = three()
    flock.nodes[1].functions = "lib"
    flock.nodes[9] = Node(9, known={9})
    flock.fail_once[9, "FUNCTION RESTORE"] = "NOREPLICAS Not enough good replicas to write."
    said = join(flock)
    assert flock.nodes[1].known == {1, 2, 3, 9}
    assert "lacks the cluster's functions" in said[0]


def test_a_replica_joins_the_primary_with_fewest() -> None:
    flock = with_replicas()
    flock.nodes[9] = Node(9, known={9})
    cluster = flock.cluster(1)
    membership.add_node(cluster, (HOST, 9), membership.poorest_primary(cluster), print)
    assert flock.nodes[9].primary_id == flock.nodes[3].id


def test_a_node_with_slots_is_not_removed() -> None:
    flock = three()
    cluster = flock.cluster(1)
    with pytest.raises(AdminError, match="owns 5461 slots"):
        membership.del_node(cluster, cluster.find("127.0.0.1:1"), lambda line: None)
    assert flock.sent("CLUSTER FORGET") == []


def test_a_removed_primary_leaves_its_replicas_to_others() -> None:
    flock = with_replicas()
    flock.nodes[2].slots |= flock.nodes[1].slots
    flock.nodes[1].slots, flock.nodes[1].keys = set(), {}
    cluster, said = flock.cluster(2), list[str]()
    membership.del_node(cluster, cluster.find("127.0.0.1:1"), said.append)
    assert flock.nodes[4].primary_id == flock.nodes[3].id
    assert len(said) == 1
    assert flock.sent("CLUSTER RESET") == [1]
    assert flock.log[-1][1] == "CLUSTER RESET SOFT", "or it would gossip itself back in"
    assert all(1 not in node.known for port, node in flock.nodes.items() if port != 1)


def test_a_dead_node_is_forgotten_and_not_reset() -> None:
    flock = with_replicas()
    flock.nodes[4].is_down = True
    flock.nodes[4].flags.add("fail")
    cluster, said = flock.cluster(1), list[str]()
    with pytest.raises(AdminError, match="no node"):
        cluster.find("127.0.0.1:4")
    membership.del_node(cluster, cluster.find("127.0.0.1:4", with_absent=True), said.append)
    assert all(4 not in node.known for port, node in flock.nodes.items() if port != 4)
    assert flock.sent("CLUSTER RESET") == []
    assert "could not be reset" in said[0]


def test_a_dead_primary_with_slots_is_kept() -> None:
    flock = with_replicas()
    flock.nodes[1].is_down = True
    cluster = flock.cluster(2)
    with pytest.raises(AdminError, match="--with-unreachable-primaries"):
        membership.del_node(cluster, cluster.find("127.0.0.1:1", with_absent=True), lambda _: None)


def test_who_has_forgotten_already_is_no_obstacle() -> None:
    flock = with_replicas()
    cluster = flock.cluster(1)
    flock.nodes[3].known.discard(4)
    membership.del_node(cluster, cluster.find("127.0.0.1:4"), lambda line: None)
    assert flock.nodes[4].known == {4}


def test_a_failover_waits_for_the_new_role() -> None:
    flock = with_replicas()
    membership.failover(flock.client((HOST, 4)), "TAKEOVER")
    assert flock.sent("CLUSTER FAILOVER TAKEOVER") == [4]
    assert flock.nodes[4].primary_id is None


def test_a_primary_cannot_take_over() -> None:
    with pytest.raises(AdminError, match="to a replica"):
        membership.failover(three().client((HOST, 1)), "")


def test_who_loads_its_new_primary_s_data_forgets_later() -> None:
    flock = with_replicas()
    flock.fail_once[(4, "CLUSTER FORGET")] = "LOADING Redis is loading the dataset in memory"
    cluster = flock.cluster(1)
    membership.del_node(cluster, cluster.find("127.0.0.1:5"), lambda line: None)
    assert all(5 not in node.known for port, node in flock.nodes.items() if port != 5)


def test_a_primary_without_slots_is_not_removed_while_it_imports_or_has_keys():
    flock = three()
    flock.nodes[3].slots.clear()
    flock.nodes[3].other_databases = {2: {0: {b"k": b"v"}}}
    flock.nodes[1].migrating[0] = flock.nodes[3].id
    for reason in (r"is importing slots \[0\]", "still has keys: 1 in database 2"):
        cluster = flock.cluster(1)
        with pytest.raises(AdminError, match=reason):
            membership.del_node(cluster, cluster.find(flock.nodes[3].id), print)
        flock.nodes[1].migrating.clear()
    assert not flock.sent("CLUSTER FORGET")
