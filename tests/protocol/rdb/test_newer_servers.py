"""Tests template hashes, RDB version 81, and versions that Starling does not know."""

import tracemalloc
from contextlib import suppress

import pytest

from starling.protocol.rdb.decode import parse_payload
from starling.protocol.rdb.errors import BadFooter, CorruptFile, CorruptPayload, UnsupportedFile
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.records import HashRecord
from tests.support.newer_rdb import END, FIELDS, REFERRING, SELF_CONTAINED, TEMPLATE, keyed, listpack, payload

HUGE = b"\x81" + b"\x7f" * 8


def read(data, **options):
    reader, parts = FileReader(**options), []
    for byte in data + END:
        reader.feed(bytes((byte,)))
        parts += reader.parts()
    reader.end()
    return [*parts, *reader.parts()]


@pytest.mark.parametrize("value", REFERRING + SELF_CONTAINED, ids=range(6))
def test_a_template_hash_in_a_file_is_an_ordinary_hash(value):
    body = TEMPLATE + b"\xf2\x00\x01\x01z\xfe\x01\xfc\x09" + bytes(7) + keyed(b"h", value) + b"\0\1k\1v"
    expected = [KeyRecord(1, b"h", HashRecord(FIELDS), 9), KeyRecord(1, b"k", b"v")]
    assert read(b"REDIS0015" + body) == read(b"REDIS0016" + body, relaxed=True) == expected
    assert read(b"REDIS0015" + body, skips_values=True) == []


def test_a_payload_must_include_its_template():
    for value in SELF_CONTAINED:
        assert parse_payload(payload(15, value)) == HashRecord(FIELDS)
    for value in REFERRING:
        with pytest.raises(CorruptPayload, match="unknown hash template 7"):
            parse_payload(payload(15, value))


def test_only_recent_payloads_of_redis_may_omit_the_checksum():
    for version in (14, 15):
        assert parse_payload(payload(version, b"\0\1v", checksum=False)) == b"v"
    for version, crc in ((10, 0), (12, 0), (80, 0), (15, 1)):
        with pytest.raises(BadFooter):
            parse_payload(payload(version, b"\0\1v")[:-8] + crc.to_bytes(8, "little"))


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        (TEMPLATE, "duplicate hash template 7"),
        (b"\xf2\x01\x00", "without fields"),
        (b"\xf2\x01\x02\x01a\x01a", "Duplicate hash fields"),
        (b"\xf2\x01" + HUGE, "unexpected end"),
        (b"\x20\x01k" + HUGE, "unknown hash template"),
        (b"\x1e\x01k" + listpack(b"7", b"v"), "2 fields and 1 values"),
        (b"\x1e\x01k" + listpack(b"x", b"v", b"w"), "without a template id"),
        (b"\x1e\x01k" + listpack(), "without a template id"),
        (b"\x1f\x01k\x02", "field encoding 2"),
        (b"\x1f\x01k\x01" + HUGE, "unexpected end"),
    ],
)
def test_a_damaged_template_is_explained_and_allocates_little(body, reason):
    tracemalloc.start()
    try:
        with pytest.raises(CorruptFile, match=reason) as caught:
            read(b"REDIS0015" + TEMPLATE + body)
        assert tracemalloc.get_traced_memory()[1] < 1 << 20
    finally:
        tracemalloc.stop()
    assert not isinstance(caught.value, UnsupportedFile)


def test_any_changed_byte_gives_a_hash_or_an_error():
    for value in SELF_CONTAINED:
        for at in range(1, len(value)):
            for byte in (0, 1, 0x3F, 0x7F, 0x80, 0x81, 0xC3, 0xF0, 0xFF):
                with suppress(CorruptPayload):
                    assert parse_payload(payload(15, value[:at] + bytes((byte,)) + value[at + 1 :])).fields


@pytest.mark.parametrize(
    ("start", "reason"),
    [
        (b"VALKEY081\x17", "key 'new' in DB 0 has type path hash"),
        (b"VALKEY081\x1e", "key 'new' in DB 0 has type 30"),
        (b"VALKEY082\x18", "key 'new' in DB 0 has type 24"),
        (b"REDIS0017\x21", "key 'new' in DB 0 has type 33"),
        (b"REDIS0017\xf1", "opcode 241 of RDB version 17"),
        (b"VALKEY082\xf2", "opcode 242 of RDB version 82"),
    ],
)
def test_what_is_unknown_is_refused(start, reason):
    for options in ({}, {"skips_values": True}, {"on_unsupported": lambda _: None}):
        with pytest.raises(UnsupportedFile, match=reason):
            read(start + b"\x03new", relaxed=True, **options)


def test_a_file_that_valkey_has_compressed_is_not_called_damaged():
    reader = FileReader()
    reader.feed(b"VCS\x01\x01" + bytes(20))
    with pytest.raises(UnsupportedFile, match="rdbcompression yes"):
        list(reader.parts())
