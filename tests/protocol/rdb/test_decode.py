"""Tests for decoding DUMP payloads and RDB files."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.rdb.decode import parse_payload
from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.errors import BadFooter, CorruptFile, CorruptPayload
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.records import Record
from tests.protocol.rdb.framing import file, with_footer
from tests.protocol.rdb.kinds import EVERY_KIND, string
from tests.protocol.rdb.values import records
from tests.support.rdb_files import DatabaseRecord, decode_file, encode_file


@pytest.mark.parametrize(("body", "record"), EVERY_KIND)
def test_every_value_type_is_decoded(body: bytes, record: Record) -> None:
    assert parse_payload(with_footer(body)) == record
    assert parse_payload(with_footer(body, version=6)) == record


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        (b"\x00\x05abc", "unexpected end"),
        (b"\x00\xc4", "unknown string encoding"),
        (b"\x00\x82", "unknown length encoding"),
        (b"\x00\xc3\x02\x05\x05a", "LZF"),
        (b"\x00\xc3\xc0\x05\x05a", "where a length should be"),
        (b"\x01\x00", "empty collection"),
        (b"\x01\x81\xff\xff\xff\xff\xff\xff\xff\xff", "unexpected end"),
        (b"\x05\x81\xff\xff\xff\xff\xff\xff\xff\xff", "unexpected end"),
        (b"\x12\x81\xff\xff\xff\xff\xff\xff\xff\xff", "unexpected end"),
        (b"\x00\x81\xff\xff\xff\xff\xff\xff\xff\xff", "unexpected end"),
        (b"\x02\x02\x01a\x01a", "Duplicate set"),
        (b"\x04\x02\x01a\x01b\x01a\x01b", "Duplicate hash"),
        (b"\x05\x01\x01a" + bytes(6) + b"\xf8\x7f", "NAN"),
        (b"\x03\x01\x01a\xfd", "NAN"),
        (b"\x03\x01\x01a\x01x", "not a number"),
        (b"\x12\x01\x03\x01a", "Quicklist"),
        (b"\x10" + string(bytes.fromhex("09000000 0100 0101 ff")), "without a value"),
        (b"\x0f", "unexpected end"),
        (b"\x15\x01\x01a", "size of a stream ID"),
        (b"\x06", "module value"),
        (b"\x07", "unexpected end"),
        (b"\x08", "unknown value"),
    ],
)
def test_corrupt_payloads_are_rejected_with_a_reason(body: bytes, reason: str) -> None:
    with pytest.raises(CorruptPayload, match=reason):
        parse_payload(with_footer(body))


def test_a_bad_footer_is_rejected() -> None:
    good = with_footer(b"\x00\x01a")
    for bad in (
        b"",
        good[:9],
        good[:-1],
        good[:-1] + b"\x00",
        b"\x01" + good[1:],
        with_footer(b"\x00\x01a", 16),
        with_footer(b"\x00\x01a", 79),
        with_footer(b"\x00\x01a", 82),
    ):
        with pytest.raises(BadFooter):
            parse_payload(bad)


@given(records, st.integers(0, 100_000), st.integers(0, 255))
def test_a_corrupted_value_is_rejected_or_decoded(record: Record, offset: int, byte: int) -> None:
    body = bytearray(dump_payload(record)[:-10])
    body[offset % len(body)] = byte
    with suppress(CorruptPayload):
        assert parse_payload(with_footer(bytes(body))) is not None


@given(st.binary(max_size=300))
def test_random_bytes_are_rejected_or_decoded(body: bytes) -> None:
    with suppress(CorruptPayload):
        assert parse_payload(with_footer(body)) is not None
    with suppress(CorruptFile):
        assert isinstance(list(decode_file(file(body))), list)


@given(records)
def test_a_truncated_file_is_rejected(record: Record) -> None:
    database = DatabaseRecord(0, 1, 0, [KeyRecord(0, b"key", record)])
    data = b"".join(encode_file([database], {b"a": b"b"}))
    for size in {*range(40), *range(len(data) - 20, len(data))} & set(range(len(data))):
        with pytest.raises(CorruptFile):
            list(decode_file(data[:size]))


def test_files_of_older_versions() -> None:
    body = b"\xfe\x00\xfd\x10\x27\x00\x00\x00\x01a\x01b\xfe\x02\x00\x01c\x01d"
    keys = [KeyRecord(0, b"a", b"b", 10_000_000), KeyRecord(2, b"c", b"d")]
    for version in range(1, 11):
        assert list(decode_file(file(body, version))) == keys


def test_empty_collections_are_skipped() -> None:
    assert list(decode_file(file(b"\x01\x01a\x00\x00\x01b\x01c"))) == [KeyRecord(0, b"b", b"c")]


@pytest.mark.parametrize(
    ("data", "offset", "reason"),
    [
        (b"", 0, "signature"),
        (b"RODIS0010", 0, "signature"),
        (b"REDIS00x0\xff", 0, "signature"),
        (b"REDIS0016\xff" + bytes(8), 5, "version 16"),
        (b"REDIS0080\xff" + bytes(8), 5, "version 80"),
        (b"VALKEY082\xff" + bytes(8), 6, "version 82"),
        (b"VALKEY011\xff" + bytes(8), 6, "version 11"),
        (b"REDIS0000\xff" + bytes(8), 5, "version 0"),
        (file(b"\x00\x01a\x01b\x00\x30"), 14, "unexpected end"),
        (file(b"\xfe\x10\x00\x01a\x01b"), 9, "more than 16 databases"),
        (file(b"\xf7\x00\x09"), 9, "module data"),
        (file(b"\xf6\x00"), 9, "pre-release functions"),
        (file(b"\x0f\x01a\x01\x01a"), 9, "size of a stream ID"),
        (file(b"") + b"x", 18, "left over"),
        (file(b"\x00\x01a\x01b")[:-1] + b"\x00", 15, "checksum"),
        (file(b"\x00\x01a\x01b")[:-3], 15, "unexpected end"),
    ],
)
def test_corrupt_files_report_offset_and_reason(data: bytes, offset: int, reason: str) -> None:
    with pytest.raises(CorruptFile, match=reason) as caught:
        list(decode_file(data, 16))
    assert caught.value.offset == offset


def test_trailing_bytes_after_a_value_are_ignored() -> None:
    assert parse_payload(with_footer(b"\x00\x01ab")) == parse_payload(with_footer(b"\x00\x01a"))
