"""Tests for stream nodes and their listpack encoding."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.protocol.rdb.packed import listpack_item, read_listpack, write_listpack
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.rdb.streams import _read_node, unpack_node
from starling.protocol.resp.builder import new_builder
from starling.protocol.stream_id import format_id
from tests.protocol.rdb.stream_values import nodes

BOUNDARY_BYTES = (
    0,
    1,
    2,
    3,
    17,
    0x7F,
    0x80,
    0x81,
    0xBF,
    0xC0,
    0xDF,
    0xE0,
    0xEF,
    0xF0,
    0xF1,
    0xF2,
    0xF3,
    0xF4,
    0xF5,
    0xFF,
)
"""First bytes of listpack items that lie at the boundaries between encodings."""

Entries = list[tuple[int, tuple[bytes, ...]]]


def has_exact_size(node: StreamNode, packed: bytes) -> bool:
    """Returns whether the size limit check, node.fits(), takes the stream node to be exactly len(packed)
    bytes.
    """
    return node.fits(7, len(packed) + 8) and not node.fits(7, len(packed) + 7)


@settings(max_examples=60)
@given(nodes())
def test_nodes_round_trip_through_a_listpack(node: StreamNode) -> None:
    packed = node.pack()
    assert has_exact_size(node, packed)
    assert packed == write_listpack(read_listpack(packed))
    copy = unpack_node(node.first_id, packed)
    assert copy == node
    assert [*copy.entries()] == [*node.entries()]
    assert (copy.names, copy.count, copy.live_count) == (node.names, node.count, node.live_count)


@pytest.mark.parametrize(
    "string",
    [b"", b"-", b"-0", b"0", b"00", b"07", b"+1", b"1 ", b"127", b"128", b"-1", b"4095", b"4096", b"-4096",
     b"-4097", *(b"%d" % (sign * ((1 << bits) - less)) for bits in (15, 23, 31, 63, 64) for sign in (1, -1)
                 for less in (0, 1, -1)),
     *(b"x" * size for size in (63, 64, 126, 127, 4095, 4096, 16380, 16381, 16382, 2097150))],
)  # fmt: skip
def test_every_listpack_item_encoding_round_trips(string: bytes) -> None:
    node = StreamNode(1, (string,))
    node.append(1, (string, string))
    node.append(2, (string, b"v"))
    assert node.pack().count(listpack_item(string)) >= 2
    assert [*node.entries()] == [(1, (string, string)), (2, (string, b"v"))]
    assert [*node.entries(reverse=True)] == [(2, (string, b"v")), (1, (string, string))]


@given(st.lists(st.tuples(st.sampled_from(["add", "delete", "trim"]), st.integers(1, 9)), max_size=40))
def test_random_operations_match_a_list(script: list[tuple[str, int]]) -> None:
    node, model, last_id = StreamNode(0, (b"f",)), Entries(), 0
    for at, (operation, number) in enumerate(script):
        if operation == "add":
            last_id += number
            items = (b"f", b"%d" % at) if number % 2 else (b"g", b"v", b"h", b"%d" % at)
            node.append(last_id, items)
            model.append((last_id, items))
        elif operation == "delete":
            assert node.delete(number) == (number in dict(model))
            model = [entry for entry in model if entry[0] != number]
        else:
            low = [entry for entry in model if entry[0] < 2 * number][:number]
            assert node.trim(number, 2 * number) == len(low)
            model = model[len(low) :]
        assert [*node.entries()] == model
        assert [*node.entries(3, 12)] == [entry for entry in model if 3 <= entry[0] <= 12]
        assert [*node.entries(3, 12, reverse=True)] == [e for e in reversed(model) if 3 <= e[0] <= 12]
        ends = [model[0][0], model[-1][0]] if model else [0, 0]
        assert [node.outermost_id(last) for last in (False, True)] == ends
        expected = [[format_id(id_), [*items]] for id_, items in reversed(model) if id_ <= 12]
        out = new_builder(2, False)
        out.end_array(out.begin_array(), node.add_entries(out, 0, 12, 2, True))
        assert out.finish() == expected[:2]
        assert node.first_from(number) == next((id_ for id_, _ in model if id_ >= number), 0)
        assert len(model) == node.live_count == node.count - len([*node.entries(deleted=True)])
        assert has_exact_size(node, node.pack())
        assert not node.count or node.last_id == last_id


def test_a_live_id_may_be_below_a_deleted_one() -> None:
    node = StreamNode(10, (b"f",))
    node.append(10, (b"f", b"a"), deleted=True)
    node.append(5, (b"f", b"b"))
    assert [*node.entries(5, 5)] == [(5, (b"f", b"b"))]
    assert unpack_node(10, node.pack()) == node
    assert not node.delete(10)
    assert node.delete(5)


def test_a_copy_is_independent() -> None:
    node = StreamNode(1, (b"f",))
    node.append(1, (b"f", b"a"))
    copy = node.copy()
    assert copy == node
    copy.append(2, (b"f", b"b"))
    node.delete(1)
    assert ([id_ for id_, _ in copy.entries()], node.live_count) == ([1, 2], 0)


def content(node: StreamNode) -> object:
    return node.entries(), node.entries(deleted=True), node.names, node.last_id, node.live_count


def test_both_readers_agree_on_corrupted_listpacks() -> None:
    """Any listpack that the Cython fast path, StreamNode.adopt(), accepts must decode the same item by
    item.
    """
    node = StreamNode(5, (b"f", b"17"))
    for at in range(4):
        node.append(5 + at, (b"f", b"%d" % at, b"17" if at % 2 else b"g", b"x" * 70), at == 2)
    packed = node.pack()
    broken = [packed[:end] for end in range(len(packed))]
    broken += [
        packed[:at] + bytes((byte,)) + packed[at + 1 :]
        for at in range(len(packed))
        for byte in BOUNDARY_BYTES
    ]
    taken = 0
    for data in broken:
        adopted = StreamNode.adopt(5, data)
        if adopted is not None:
            taken += 1
            assert content(adopted) == content(_read_node(5, data)), data
    assert taken > 100 or StreamNode.adopt(5, packed) is None
