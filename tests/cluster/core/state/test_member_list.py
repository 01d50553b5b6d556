from __future__ import annotations

from itertools import islice

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.core.peers import Peer
from starling.cluster.core.state.member_list import (
    Ordered,
    Owners,
    PeerTable,
    ReplicaIndex,
    SharedView,
    index_of,
    with_id,
    without_id,
)
from starling.protocol.gossip.slotset import from_slots

IDS = [f"{number:040x}" for number in range(6)]


def base() -> SharedView:
    made = [Peer(node_id, "10.0.0.1", 7000, 17000) for node_id in IDS]
    made[1].claims = made[1].owned = from_slots((0, 1, 2))
    made[4].claims = made[4].owned = from_slots((7,))
    return SharedView(made, 5)


def test_nodes_that_share_a_view_do_not_see_each_others_changes() -> None:
    shared = base()
    one, other = PeerTable(shared), PeerTable(shared)
    one[IDS[0]].suspected = True
    assert one[IDS[0]].suspected
    assert one[IDS[0]] is one[IDS[0]]
    assert not other[IDS[0]].suspected
    assert not shared.peers[IDS[0]].suspected


@given(st.lists(st.tuples(st.sampled_from("gsd"), st.sampled_from([*IDS, "f" * 40]))))
def test_a_peer_table_behaves_like_a_dict(steps: list[tuple[str, str]]) -> None:
    shared = base()
    table, model = PeerTable(shared), dict(shared.peers)
    for what, node_id in steps:
        if what == "g":
            assert (table.get(node_id) is None) == (node_id not in model)
        elif what == "s":
            table[node_id] = model[node_id] = Peer(node_id, "10.0.0.2", 1, 2)
        elif node_id in model:
            del table[node_id], model[node_id]
        else:
            with pytest.raises(KeyError):
                del table[node_id]
        assert len(table) == len(model)
        assert set(table) == set(model)
        assert [node_id in table for node_id in IDS] == [node_id in model for node_id in IDS]
    assert {peer.node_id: peer.host for peer in table.values()} == {
        peer.node_id: peer.host for peer in model.values()
    }


def test_a_shared_view_indexes_slot_owners() -> None:
    shared = base()
    assert shared.primary_ids == (IDS[1], IDS[4])
    assert shared.owner_ids[:4] == [IDS[1], IDS[1], IDS[1], ""]
    assert shared.view.whole != 0


@pytest.mark.parametrize("without", ["", *IDS])
def test_ordered_peers_form_a_sequence_that_skips_one_id(without: str) -> None:
    shared = base()
    ordered = Ordered(PeerTable(shared), shared.ids, without)
    expected = [node_id for node_id in IDS if node_id != without]
    assert [peer.node_id for peer in ordered] == expected
    assert [ordered[index].node_id for index in range(len(ordered))] == expected
    assert ordered[-1].node_id == expected[-1]
    assert [peer.node_id for peer in ordered[1:3]] == expected[1:3]
    with pytest.raises(IndexError):
        ordered[len(expected)]


def test_the_owner_table_is_copied_on_write() -> None:
    shared = base()
    peers = PeerTable(shared)
    owners, untouched = Owners(peers, shared), Owners(PeerTable(shared), shared)
    owners.assign(from_slots((1, 2)), IDS[4])
    owners.assign(from_slots((7,)), "")
    assert [peer.node_id if peer else "" for peer in islice(owners, 4)] == [IDS[1], IDS[4], IDS[4], ""]
    assert owners[7] is None
    assert owners[1] is peers[IDS[4]]
    assert owners.among(from_slots((0, 1, 7, 9))) == {IDS[1], IDS[4]}
    assert untouched.among(from_slots((0, 1, 7, 9))) == {IDS[1], IDS[4]}
    assert untouched[7] is not None


@given(st.sets(st.sampled_from(IDS)), st.sampled_from(IDS))
def test_id_tuples_stay_sorted(ids: set[str], node_id: str) -> None:
    ordered = tuple(sorted(ids))
    assert with_id(ordered, node_id) == tuple(sorted(ids | {node_id}))
    assert without_id(ordered, node_id) == tuple(sorted(ids - {node_id}))
    assert (index_of(ordered, node_id) is None) == (node_id not in ids)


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
