"""Tests for the records that replicate slot migration state."""

from __future__ import annotations

import pytest

from starling.protocol import slot_records
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import ClaimFact
from starling.protocol.slot_records import SlotRecord

NODE, SHARD = "a" * 40, "b" * 40


@pytest.mark.parametrize(
    "slots", [0, slotset.ALL_SLOTS, slotset.from_slots(range(0, 16384, 3))], ids=int.bit_count
)
def test_a_record_round_trips(slots):
    record = SlotRecord(
        marks={0: ("migrating", NODE), 16383: None},
        doubt={0: [(0, b""), (0, bytes(range(256))), (3, b"")]},
        resolved={7: [(15, b'"\r\n')]},
        restore_tokens={1: f"{SHARD}:1:2:3"},
        claim=ClaimFact(NODE, 5, 3, "", slots, SHARD),
    )
    command = slot_records.to_command(record)
    assert slot_records.is_record(command)
    assert slot_records.decode(command[2]) == record


def test_the_format_is_stable():
    data = b'slot-state:{"marks":{"0":["importing","%b"]},"doubt":{"5":["k"]}}' % NODE.encode()
    assert slot_records.encode(SlotRecord(marks={0: ("importing", NODE)}, doubt={5: [(0, b"k")]})) == data


def test_members_of_a_later_release_are_ignored():
    assert slot_records.decode(b'slot-state:{"newer":[1],"marks":{"1":null}}') == SlotRecord(marks={1: None})


@pytest.mark.parametrize(
    "text",
    [
        "",
        "[]",
        "[" * 100_000,
        '{"marks":{"16384":null}}',
        '{"marks":{"0":[]}}',
        '{"marks":7}',
        '{"doubt":{"0":[1]}}',
        '{"doubt":{"0":["\\u20ac"]}}',
        '{"claim":[]}',
        '{"claim":["a",-1,0,"",[]]}',
        '{"claim":["a",1e999,0,"",[]]}',
        '{"claim":["a",1,0,"zz",[]]}',
        '{"claim":["a",1,0,"",[[0,99999]]]}',
    ],
    ids=lambda text: text[:40],
)
def test_a_malformed_record_is_a_value_error(text):
    with pytest.raises(ValueError, match=r"."):
        slot_records.decode(b"slot-state:" + text.encode())


def test_a_node_that_knows_only_database_0_finds_only_its_keys():
    data = slot_records.encode(SlotRecord(doubt={5: [(0, b"a"), (2, b"b")]}))
    assert data == b'slot-state:{"doubt":{"5":["a"]},"databases":{"2":{"doubt":{"5":["b"]}}}}'
