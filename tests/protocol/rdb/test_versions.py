"""Tests the parts of newer RDB versions that the installed Redis and Valkey releases do not write on demand.

tests/peers covers the rest with real servers.
"""

from __future__ import annotations

import tracemalloc

import pytest

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb import versions
from starling.protocol.rdb.decode import parse_payload
from starling.protocol.rdb.errors import (
    CorruptFile,
    CorruptPayload,
    UnsupportedFile,
    UnsupportedKey,
    UnsupportedType,
)
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import FilePart, KeyRecord
from starling.protocol.rdb.packed import write_listpack
from starling.protocol.rdb.records import HashRecord, Record
from tests.support.rdb_files import decode_file

KEY = b"\x00\x01k\x01v"
HUGE = b"\x81" + b"\x7f" * 8
MODULE_ID = bytes.fromhex("81bde72da2bb1eb400")
MODULE_DATA = b"\x01\x05\x02\x05\x03" + bytes(4) + b"\x04" + bytes(8) + b"\x05\x02ab\x00"


def file(version: int, body: bytes) -> bytes:
    return versions.header(version) + body + b"\xff" + bytes(8)


def value(version: int, body: bytes) -> Record:
    return parse_payload(body + version.to_bytes(2, "little") + bytes(8), checksum=False)


def read_bytewise(reader: FileReader, data: bytes) -> list[FilePart]:
    parts: list[FilePart] = []
    for offset in range(len(data)):
        reader.feed(data[offset : offset + 1])
        parts += reader.parts()
    reader.end()
    return [*parts, *reader.parts()]


def test_type_22_is_decoded_by_the_version() -> None:
    expected = HashRecord({b"a": b"1", b"b": b"2"}, "hashtable", {b"a": 9})
    assert value(12, b"\x16\x02\x09\x01a\x011\x00\x01b\x012") == expected
    assert value(80, b"\x16\x02\x01a\x011\x09" + bytes(7) + b"\x01b\x012" + b"\xff" * 8) == expected


def test_the_pre_release_listpack_with_field_ttls() -> None:
    listpack = write_listpack([b"a", b"1", b"9", b"b", b"2", b"0"])
    body = b"\x17" + bytes((len(listpack),)) + listpack
    assert value(12, body) == HashRecord({b"a": b"1", b"b": b"2"}, "listpackex", {b"a": 9})
    with pytest.raises(CorruptPayload, match="type 23"):
        value(80, body)


def test_module_data_without_a_key_is_skipped() -> None:
    reader = FileReader()
    assert read_bytewise(reader, file(12, b"\xf7" + MODULE_ID + MODULE_DATA + KEY)) == [
        KeyRecord(0, b"k", b"v")
    ]
    assert reader.skipped_modules == ["vectorset"]


def test_key_metadata_is_skipped_only_if_its_module_allows_that() -> None:
    optional, required = (b"\xf3\x01" + bytes((flags, 0, 0, 0)) + MODULE_DATA for flags in (1, 0))
    assert list(decode_file(file(13, optional + KEY))) == [KeyRecord(0, b"k", b"v")]
    assert value(13, optional + b"\x00\x01v") == b"v"
    with pytest.raises(UnsupportedKey, match=r"key 'k' in DB 0 has type AAAA \(module metadata\)"):
        list(decode_file(file(13, required + KEY)))
    with pytest.raises(UnsupportedType):
        value(13, required + b"\x00\x01v")


def test_each_unsupported_key_is_reported_once() -> None:
    found: list[UnsupportedKey] = []
    data = file(14, b"\x07\x02m\n" + MODULE_ID + MODULE_DATA + b"\x07\x01a" + MODULE_ID + MODULE_DATA + KEY)
    assert read_bytewise(FileReader(on_unsupported=found.append), data) == [KeyRecord(0, b"k", b"v")]
    assert [(each.key, each.type_name) for each in found] == [(b"m\n", "vectorset"), (b"a", "vectorset")]


def test_the_keys_of_an_unfinished_slot_import_are_skipped_unless_wanted() -> None:
    slot = (0x4000 | key_slot(b"k")).to_bytes(2, "big")
    data = file(80, b"\xf3\x03job\x01" + slot + slot + KEY + b"\x00\x01j\x01v")
    assert read_bytewise(FileReader(), data) == [KeyRecord(0, b"j", b"v")]
    assert len(read_bytewise(FileReader(keeps_importing=True), data)) == 2


@pytest.mark.parametrize(
    ("task", "is_kept"),
    [("import:accumulate-buffer", False), ("import:completed", True), ("migrate:send-stream", True)],
)
def test_keys_that_redis_was_importing_are_skipped(task: str, is_kept: bool) -> None:
    text = f"id:a:b:{task}:1-2 {key_slot(b'k')}-16383".encode()
    data = file(14, b"\xfa\x10cluster-asm-task" + bytes((len(text),)) + text + KEY)
    assert len(read_bytewise(FileReader(), data)) == 1 + is_kept


@pytest.mark.parametrize(
    ("version", "body"),
    [
        (80, b"\xf3\x03job\x01\x00" + HUGE),
        (80, b"\xf3\x03job" + HUGE),
        (12, b"\xf3\x00"),
        (14, b"\xf3" + HUGE),
        (80, b"\x16\x01k" + HUGE),
        (12, b"\x16\x01k" + HUGE),
        (14, b"\x1c\x01k" + HUGE + b"\x00"),
        (14, b"\x07\x01k" + MODULE_ID + b"\x05" + HUGE),
        (14, b"\x1b\x01k" + bytes(10) + b"\x01\x01" + HUGE),
        (14, b"\x1b\x01k" + bytes(10) + b"\x00\x01\x00\x00\x00"),
        (10, b"\xfa\x10stream-producers\x01x\x13\x01k" + bytes(10)),
    ],
)
def test_damage_is_called_corruption_and_allocates_little(version: int, body: bytes) -> None:
    tracemalloc.start()
    try:
        with pytest.raises(CorruptFile) as caught:
            list(decode_file(file(version, body)))
        assert tracemalloc.get_traced_memory()[1] < 1 << 20
    finally:
        tracemalloc.stop()
    assert not isinstance(caught.value, UnsupportedFile)


TEMPLATE = b"\xf2\x07\x02\x01a\x01b"


def test_version_15_has_the_types_and_opcodes_of_version_14() -> None:
    metadata = b"\xf3\x01\x01\x00\x00\x00" + MODULE_DATA
    assert read_bytewise(FileReader(), file(15, TEMPLATE + metadata + KEY)) == [KeyRecord(0, b"k", b"v")]
    assert value(15, b"\x04\x01\x01a\x011") == HashRecord({b"a": b"1"})
    assert value(15, b"\x1c\x01\x00\x00\x03\x01x").root.get(0) == b"x"


@pytest.mark.parametrize(("kind", "name"), [(33, "GCRA"), (40, "40")])
def test_the_new_types_of_version_15_are_refused_by_key_and_type(kind: int, name: str) -> None:
    data = file(15, KEY + bytes((kind,)) + b"\x03new\xc5")
    for reader in (FileReader(), FileReader(skips_values=True), FileReader(on_unsupported=lambda _: None)):
        with pytest.raises(UnsupportedKey, match=f"key 'new' in DB 0 has type {name}"):
            read_bytewise(reader, data)
    with pytest.raises(UnsupportedType, match=name):
        value(15, bytes((kind,)))


@pytest.mark.parametrize("opcode", [107, 121])
def test_the_opcodes_of_redis_enterprise_are_skipped_and_keep_the_expiry(opcode: int) -> None:
    hint, expiry = bytes((opcode,)) + b"\x80\x01\x02\x03\x04", b"\xfc\x09" + bytes(7)
    data = file(11, hint + expiry + hint + KEY + hint)
    assert read_bytewise(FileReader(), data) == [KeyRecord(0, b"k", b"v", 9)]
