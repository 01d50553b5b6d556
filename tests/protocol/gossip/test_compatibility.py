"""Tests that the cluster bus decoder skips the message kinds, flags and fields that a later release may
add.
"""

from __future__ import annotations

import struct
import zlib
from dataclasses import dataclass

import pytest
from hypothesis import given

from starling.protocol.gossip import codec, fields
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.codec import MalformedFrame, decode, encode, encoded_bytes
from tests.protocol.gossip.strategies import messages

SENDER = "ab" * 20
PROBE = bus.Probe(SENDER, 5, 1, 2, 3, 4)
HEADER_BYTES = 54


def frame_of(body: bytes, *, kind: int, version: int = 5, flags: int = 0) -> bytes:
    checked = struct.pack(">I20sQ", len(body), bytes.fromhex(SENDER), 5) + body
    checksum = zlib.crc32(checked, flags << 16 | (version - 5) << 8 | kind)
    return struct.pack(">2sBBHI12x", b"SG", version, kind, flags, checksum) + checked


@pytest.mark.parametrize("header", [{"kind": 200}, {"kind": 3, "version": 6}, {"kind": 3, "flags": 1}])
def test_an_unknown_frame_is_no_error(header):
    frame = frame_of(b"from a later release", **header)
    unknown = decode(frame)
    assert unknown == bus.UnknownMessage(SENDER, 5, frame)
    assert encoded_bytes(unknown) == len(frame)


def test_a_frame_of_an_earlier_layout_points_to_the_upgrade_guide():
    frame = bytearray(encode(PROBE))
    frame[2] = 4
    with pytest.raises(MalformedFrame, match=r"docs/upgrading\.md"):
        decode(bytes(frame))


def has_all_known_fields(message):
    """Bytes after a message that leaves its optional fields out would be read as those fields."""
    layout = codec._LAYOUTS[codec._NUMBERS[type(message)]]
    return not layout._added or layout.uses_added(message)


@given(messages.filter(has_all_known_fields))
def test_fields_after_the_known_ones_are_ignored(message):
    frame = encode(message)
    longer = decode(frame_of(frame[HEADER_BYTES:] + b"new field", kind=frame[3]))
    assert encode(longer)[HEADER_BYTES:] == frame[HEADER_BYTES:]


def test_added_fields_are_not_written_while_they_have_their_defaults():
    assert len(encode(bus.RumorAcks(SENDER, 5, 1, 0, ()))) == HEADER_BYTES + 12
    assert len(encode(bus.RumorAcks(SENDER, 5, 1, 0, (), 3, 0))) == HEADER_BYTES + 54


def test_known_facts_are_read_around_an_unknown_one():
    suspect = bus.SuspectFact("cd" * 20, 7)
    view = bus.View(SENDER, 5, (suspect, bus.UnknownFact(99, b"later"), suspect), 0, (), True, False)
    assert decode(encode(view)) == view
    assert encoded_bytes(view) == len(encode(view))


@dataclass
class Before:
    size: int


@dataclass
class After:
    size: int
    zone: int = 0


@pytest.mark.parametrize(("zone", "length"), [(0, 2), (9, 7)])
def test_a_fact_can_gain_a_field(zone, length):
    short = frozenset((1,))
    before = fields.facts({1: fields.Layout(Before, {"size": fields.U8})}, short_kinds=short)
    after = fields.facts(
        {1: fields.Layout(After, {"size": fields.U8}, {"zone": fields.U8})}, short_kinds=short
    )
    data = bytearray()
    after.write(data, After(4, zone))
    assert len(data) == after.size_of(After(4, zone)) == length
    for field, expected in ((before, Before(4)), (after, After(4, zone))):
        reader = fields.Reader(bytes(data))
        assert field.read(reader) == expected
        assert reader.is_at_end
