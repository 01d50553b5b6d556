from __future__ import annotations

import pytest

from starling.cluster.store.values.stream_producers import Producers
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.rdb.streams import unpack_node
from starling.protocol.stream_id import make_id

NOW_MS = 1_000_000


def filled() -> Producers:
    """The producer p has added 1 and 2, and then q has added 1."""
    producers = Producers(10, 2)
    for at, (producer, message) in enumerate([(b"p", b"1"), (b"p", b"2"), (b"q", b"1")]):
        producers.remember(producer, message, make_id(NOW_MS, at), NOW_MS)
    producers.duplicates = 7
    return producers


def test_each_producer_has_its_own_messages() -> None:
    producers = filled()
    assert producers.find(b"p", b"1", NOW_MS) == make_id(NOW_MS, 0)
    assert producers.find(b"q", b"1", NOW_MS) == make_id(NOW_MS, 2)
    assert producers.find(b"q", b"2", NOW_MS) is producers.find(b"r", b"1", NOW_MS) is None


def test_the_oldest_messages_make_room() -> None:
    producers = filled()
    producers.remember(b"p", b"3", make_id(NOW_MS, 3), NOW_MS)
    assert producers.find(b"p", b"1", NOW_MS) is None
    assert (producers.tracked(NOW_MS), producers.added) == ((2, 3), 4)


def test_who_has_been_silent_for_long_is_forgotten() -> None:
    producers, later_ms = filled(), NOW_MS + 10_000
    assert producers.tracked(later_ms - 1) == (2, 3)
    assert producers.tracked(later_ms) == (0, 0)
    producers.remember(b"r", b"1", make_id(later_ms, 0), later_ms)
    assert producers.node().count == 2


def test_old_messages_of_a_file_are_no_trouble() -> None:
    producers = Producers(10, 2)
    producers.remember(b"p", b"1", make_id(5, 0), NOW_MS)
    assert producers.tracked(NOW_MS) == (0, 0)


def test_as_a_node_and_back() -> None:
    producers = filled()
    node = unpack_node(0, producers.node().pack())
    assert (node.live_count, node.count) == (0, 4)
    for twin in (Producers.from_node(node), producers.copy()):
        assert twin is not None
        assert (twin.duration_s, twin.size_max, twin.added, twin.duplicates) == (10, 2, 3, 7)
        assert twin.node() == producers.node()
        twin.remember(b"p", b"3", make_id(NOW_MS, 3), NOW_MS)
    assert producers.find(b"p", b"1", NOW_MS) is not None


@pytest.mark.parametrize("spoiled", ["id", "names", "living", "odd", "empty"])
def test_other_nodes_are_none_of_it(spoiled: str) -> None:
    node = filled().node()
    if spoiled == "id":
        node = unpack_node(1, node.pack())
    elif spoiled == "names":
        node = StreamNode(0, (b"f",))
    elif spoiled == "living":
        node.append(1, (b"p", b"4"))
    elif spoiled == "odd":
        node.append(1, (b"a", b"b", b"c", b"d"), deleted=True)
    else:
        node = StreamNode(0, node.names)
    assert Producers.from_node(node) is None
