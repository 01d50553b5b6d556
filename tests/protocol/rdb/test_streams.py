"""Tests for the RDB encoding of streams."""

from __future__ import annotations

from contextlib import suppress

import pytest
from hypothesis import given, settings

from starling.protocol.rdb import codes
from starling.protocol.rdb.decode import parse_payload
from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.packed import join_listpack, listpack_item
from starling.protocol.rdb.records import RDB_VERSION, StreamConsumerRecord, StreamRecord
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.rdb.streams import unpack_node
from tests.protocol.rdb.framing import with_footer
from tests.protocol.rdb.stream_values import HEAD, nodes, record
from tests.support.oracle import Oracle


@settings(max_examples=40)
@given(nodes())
def test_records_round_trip(node: StreamNode) -> None:
    assert parse_payload(dump_payload(record(node))) == record(node)


def test_an_empty_stream_round_trips() -> None:
    empty = StreamRecord([], 0, 5, 0, 0, 3, [])
    assert parse_payload(dump_payload(empty)) == empty


def payload_of(kind: int, body: bytes) -> bytes:
    """Returns a DUMP payload with this type and body, and a valid footer."""
    return with_footer(bytes((kind,)) + body, RDB_VERSION)


def test_a_stream_in_the_format_of_redis_5_is_decoded() -> None:
    group = b"\x01\x01g\x01\x00" + b"\x00" + b"\x00"
    read = parse_payload(payload_of(codes.STREAM_LISTPACKS, HEAD + group))
    assert isinstance(read, StreamRecord)
    assert (read.first_id, read.entries_added, read.counts_reads) == (1 << 64, 1, False)


def test_the_active_time_of_a_redis_7_2_consumer_is_read() -> None:
    rest = (
        b"\x01\x00\x00\x00\x01"
        + b"\x01\x01g\x01\x00\x01"
        + b"\x00"
        + b"\x01\x01c"
        + b"\x05"
        + bytes(15)
        + b"\x00"
    )
    read = parse_payload(payload_of(codes.STREAM_LISTPACKS_3, HEAD + rest))
    assert isinstance(read, StreamRecord)
    [group] = read.groups
    assert group.consumers == [StreamConsumerRecord(b"c", 5, [], 0)]


@pytest.mark.parametrize(
    "items",
    ["", "1 0 1 f", "1 0 1 f 1", "1 0 1 f 0", "1 0 x f 0", "1 0 -1 f 0", "1 1 1 f 0 2 0 0 v 4",
     "1 0 1 f 0 2 0 0 v 5", "1 0 1 f 0 2 0 0", "0 0 1 f 0 2 0 0 v 4", "1 0 1 f 0 0 0 0 2 g v 4",
     "1 0 1 f 0 2 0 0 v 4 9"],
)  # fmt: skip
def test_inconsistent_nodes_are_rejected(items: str) -> None:
    with pytest.raises(CorruptPayload):
        unpack_node(1, join_listpack(list(map(listpack_item, items.encode().split()))))


NODE_AND_LENGTH = HEAD + b"\x01\x00\x00\x00\x01"


@pytest.mark.parametrize(
    "body",
    [
        b"\x01\x01x",
        b"\x02" + HEAD[1:-3] * 2,
        HEAD[:-3] + b"\x02\x01\x00",
        NODE_AND_LENGTH + b"\x02" + b"\x01g\x01\x00\x01\x00\x00" * 2,
        NODE_AND_LENGTH + b"\x01\x01g\x01\x00\x01\x80\xff\xff\xff\xff",
        NODE_AND_LENGTH + b"\x01\x01g\x01\x00\x01\x01" + bytes(16 + 8) + b"\x01" + b"\x00",
        NODE_AND_LENGTH + b"\x01\x01g\x01\x00\x01\x00\x01\x01c" + bytes(8) + b"\x01" + bytes(16),
        NODE_AND_LENGTH + b"\x01\x01g\x01\x00\x01\x00\x02" + (b"\x01c" + bytes(8) + b"\x00") * 2,
    ],
)
def test_inconsistent_streams_are_rejected(body: bytes) -> None:
    with pytest.raises(CorruptPayload):
        parse_payload(payload_of(codes.STREAM_LISTPACKS_2, body))


def test_corruption_raises_only_corrupt_payload() -> None:
    node = StreamNode(5, (b"f", b"17"))
    for at in range(5):
        node.append(5 + at, (b"f", b"%d" % at, b"17" if at % 2 else b"g", b"text"), deleted=at == 2)
    whole = dump_payload(record(node), compress=False)[1:-10]
    broken = [whole[:end] for end in range(len(whole))]
    broken += [
        whole[:at] + bytes((whole[at] ^ mask,)) + whole[at + 1 :]
        for at in range(len(whole))
        for mask in (1, 2, 64, 128, 255)
    ]
    for body in broken:
        with suppress(CorruptPayload):
            read = parse_payload(payload_of(codes.STREAM_LISTPACKS_2, body))
            assert isinstance(read, StreamRecord)
            dump_payload(read)


@pytest.mark.parity
@settings(max_examples=20)
@given(nodes())
def test_redis_restores_and_dumps_our_payloads_unchanged(oracle: Oracle, node: StreamNode) -> None:
    payload = dump_payload(record(node))
    oracle.call("DEL", "s")
    assert oracle.call("RESTORE", "s", 0, payload).text == b"OK"
    assert oracle.call("DUMP", "s").text == payload
    oracle.call("DEL", "s")
