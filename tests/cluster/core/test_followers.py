from __future__ import annotations

from starling.cluster.core.followers import ReplicaIndex
from starling.cluster.core.member_list import SharedView
from starling.cluster.core.peers import Peer


def peer(node_id: str, primary_id: str | None = None) -> Peer:
    return Peer(node_id, "10.0.0.1", 1, 2, primary_id=primary_id, is_replica=primary_id is not None)


BASE = SharedView([peer("a"), peer("b"), peer("d", "a"), peer("c", "a")])


def test_replicas_are_sorted_and_changes_do_not_affect_the_shared_view() -> None:
    one, other = ReplicaIndex(BASE), ReplicaIndex(BASE)
    assert (one.of("a"), one.of("b"), len(one)) == (("c", "d"), (), 2)
    one.move("c", "a", "b")
    assert (one.of("a"), one.of("b"), len(one)) == (("d",), ("c",), 2)
    assert set(one.primary_ids()) == {"a", "b"}
    assert (other.of("a"), other.of("b"), set(other.primary_ids())) == (("c", "d"), (), {"a"})


def test_a_promoted_or_removed_replica_leaves_the_index() -> None:
    index = ReplicaIndex(BASE)
    index.move("c", "a", None)
    index.move("d", "a", None)
    assert (index.of("a"), len(index), set(index.primary_ids())) == ((), 0, set())


def test_rebuild_replaces_the_whole_index() -> None:
    index = ReplicaIndex(BASE)
    index.rebuild([peer("x"), peer("z", "x"), peer("y", "x")])
    assert (index.of("x"), index.of("a"), len(index)) == (("y", "z"), (), 2)


def test_a_shared_view_marks_the_primaries_that_have_replicas() -> None:
    assert [each.wants_replicas for each in BASE.peers.values()] == [True, False, False, False]
