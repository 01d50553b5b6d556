"""Tests for encoding and decoding cluster bus frames."""

from __future__ import annotations

import contextlib
import dataclasses

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.protocol.gossip import codec, slotset
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.codec import MalformedFrame, decode, encode, encoded_bytes
from tests.protocol.gossip.checksums import with_checksum
from tests.protocol.gossip.strategies import messages, rumors

PROBE = bus.Probe("ab" * 20, 5, 1, 2, 3, 4)


@given(messages)
def test_messages_round_trip(message: bus.Message) -> None:
    assert decode(encode(message)) == message


@given(messages)
def test_the_length_is_known_without_encoding(message: bus.Message) -> None:
    assert encoded_bytes(message) == len(encode(message))


@given(st.binary(max_size=300))
def test_random_bytes_raise_only_malformed_frame(data: bytes) -> None:
    with pytest.raises(MalformedFrame):
        decode(data)


@given(messages, st.data())
def test_a_truncated_frame_is_malformed(message: bus.Message, data: st.DataObject) -> None:
    frame = encode(message)
    with pytest.raises(MalformedFrame):
        decode(frame[: data.draw(st.integers(0, len(frame) - 1))])


@given(messages, st.data())
def test_a_changed_byte_is_malformed(message: bus.Message, data: st.DataObject) -> None:
    frame = bytearray(encode(message))
    offset = data.draw(st.integers(0, len(frame) - 1))
    frame[offset] ^= data.draw(st.integers(1, 255))
    with pytest.raises(MalformedFrame):
        decode(bytes(frame))


@settings(max_examples=300)
@given(messages, st.data())
@pytest.mark.slow
def test_a_corrupt_body_with_a_valid_checksum_decodes_or_is_malformed(
    message: bus.Message, data: st.DataObject
) -> None:
    frame = bytearray(encode(message))
    for _ in range(data.draw(st.integers(1, 4))):
        frame[data.draw(st.integers(3, len(frame) - 1))] = data.draw(st.integers(0, 255))
    with contextlib.suppress(MalformedFrame):
        assert isinstance(decode(with_checksum(bytes(frame))), bus.Message)


def test_the_header_matches_the_documented_layout() -> None:
    frame = encode(PROBE)
    assert frame[:2] == b"SG"
    assert frame[2:4] == b"\x05\x03"
    assert frame[4:6] == bytes(2)
    assert int.from_bytes(frame[22:26], "big") == len(frame) - 54
    assert frame[26:46] == bytes.fromhex(PROBE.sender)
    assert int.from_bytes(frame[46:54], "big") == PROBE.epoch


@pytest.mark.parametrize(("offset", "value"), [(0, 0x54), (2, 4), (2, 6), (5, 1)])
def test_a_modified_magic_version_or_flags_field_is_rejected(offset: int, value: int) -> None:
    frame = bytearray(encode(PROBE))
    frame[offset] = value
    with pytest.raises(MalformedFrame):
        decode(with_checksum(bytes(frame)))


def test_an_epoch_that_could_overflow_is_rejected() -> None:
    frame = bytearray(encode(PROBE))
    frame[46:54] = b"\xff" * 8
    with pytest.raises(MalformedFrame):
        decode(with_checksum(bytes(frame)))


def test_many_slot_ranges_are_encoded_as_a_bitmap() -> None:
    every_second = slotset.from_slots(range(0, slotset.SLOTS, 2))
    claim = bus.ClaimFact("cd" * 20, 1, 1, "", every_second)
    message = bus.Update("ab" * 20, 1, claim)
    assert len(encode(message)) < 2200
    assert decode(encode(message)) == message


def test_every_kind_has_a_layout_with_the_fields_of_its_class() -> None:
    for layout in codec._LAYOUTS.values():
        names = [field.name for field in dataclasses.fields(layout.kind)]
        assert [each for each in (*layout._required, *layout._added) if "." not in each] == names[2:]


@given(rumors)
def test_rumor_bytes_matches_the_encoded_size(rumor: bus.Rumor) -> None:
    with_one = encode(bus.Rumors("ab" * 20, 0, 1, (rumor,)))
    assert len(with_one) == codec.RUMORS_BYTES + codec.rumor_bytes(rumor)


@pytest.mark.parametrize(("members", "fits"), [(65536, True), (65537, False)])
def test_the_member_bitmap_size_is_bounded(members: int, fits: bool) -> None:
    frame = encode(bus.FailureReports("ab" * 20, 0, 0, 0, (bus.FailureReportGroup(1 << members - 1, ()),)))
    if fits:
        assert encode(decode(frame)) == frame
    else:
        with pytest.raises(MalformedFrame, match="too many members"):
            decode(frame)
