"""Tests for the deduplication state of idempotent XADD."""

from __future__ import annotations

import pytest

from starling.cluster.store.values.stream_producers import Producers
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.rdb.streams import unpack_node
from starling.protocol.stream_id import make_id

NOW_MS = 1_000_000


def filled() -> Producers:
    """Returns the XADD deduplication state after producer p added messages 1 and 2, and then q added message
    1.
    """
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


def test_the_oldest_message_is_dropped_at_the_size_limit() -> None:
    producers = filled()
    producers.remember(b"p", b"3", make_id(NOW_MS, 3), NOW_MS)
    assert producers.find(b"p", b"1", NOW_MS) is None
    assert (producers.tracked(NOW_MS), producers.added) == ((2, 3), 4)


def test_an_idle_producer_is_forgotten() -> None:
    producers, later_ms = filled(), NOW_MS + 10_000
    assert producers.tracked(later_ms - 1) == (2, 3)
    assert producers.tracked(later_ms) == (0, 0)
    producers.remember(b"r", b"1", make_id(later_ms, 0), later_ms)
    assert producers.node().count == 2


def test_an_already_expired_message_is_not_tracked() -> None:
    producers = Producers(10, 2)
    producers.remember(b"p", b"1", make_id(5, 0), NOW_MS)
    assert producers.tracked(NOW_MS) == (0, 0)


def test_the_state_round_trips_through_a_stream_node() -> None:
    producers = filled()
    node = unpack_node(0, producers.node().pack())
    assert (node.live_count, node.count) == (0, 4)
    for copy in (Producers.from_node(node), producers.copy()):
        assert copy is not None
        assert (copy.duration_s, copy.size_max, copy.added, copy.duplicates) == (10, 2, 3, 7)
        assert copy.node() == producers.node()
        copy.remember(b"p", b"3", make_id(NOW_MS, 3), NOW_MS)
    assert producers.find(b"p", b"1", NOW_MS) is not None


@pytest.mark.parametrize("difference", ["id", "names", "live", "odd", "empty"])
def test_other_nodes_are_not_taken_for_producer_state(difference: str) -> None:
    node = filled().node()
    if difference == "id":
        node = unpack_node(1, node.pack())
    elif difference == "names":
        node = StreamNode(0, (b"f",))
    elif difference == "live":
        node.append(1, (b"p", b"4"))
    elif difference == "odd":
        node.append(1, (b"a", b"b", b"c", b"d"), deleted=True)
    else:
        node = StreamNode(0, node.names)
    assert Producers.from_node(node) is None
