"""Tests for the incremental RDB parser."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.errors import BytesLeftOver, CorruptFile
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import FilePart, KeyRecord
from starling.protocol.rdb.records import HashRecord, Record
from starling.protocol.rdb.stream_node import StreamNode
from tests.protocol.rdb.framing import file
from tests.protocol.rdb.kinds import EVERY_KIND
from tests.protocol.rdb.stream_values import nodes, record
from tests.protocol.rdb.values import records
from tests.support.rdb_files import DatabaseRecord, decode_file, encode_file


def written(values: list[Record]) -> bytes:
    keys = [KeyRecord(3, b"key:%d" % at, value, 5 * at) for at, value in enumerate(values)]
    return b"".join(encode_file([DatabaseRecord(3, len(keys), 0, keys)], {b"name": b"text"}))


def in_chunks(data: bytes, size: int) -> tuple[list[FilePart], FileReader]:
    reader = FileReader()
    found: list[FilePart] = []
    for start in range(0, len(data), size):
        reader.feed(data[start : start + size])
        found += reader.parts()
    reader.end()
    return [*found, *reader.parts()], reader


@given(st.lists(records | nodes().map(record), max_size=3), st.integers(1, 70))
def test_any_chunk_size_gives_the_same_records(values: list[Record], size: int) -> None:
    data = written(values)
    found, reader = in_chunks(data, size)
    assert found == list(decode_file(data))
    assert reader.is_done
    assert reader.offset == len(data)


def test_splitting_at_any_byte_gives_the_same_records() -> None:
    """A read from a disk or socket can end anywhere, even between an item count and its items."""
    node = StreamNode(5, (b"name",))
    for id_ in range(5, 12):
        node.append(id_, (b"name", b"%d" % id_))
    expiring = HashRecord({b"f": b"g", b"h": b"i"}, "hashtable", {b"f": 2_000_000_000_000})
    bodies = [body for body, _ in EVERY_KIND]
    bodies += [dump_payload(value)[:-10] for value in (record(node), expiring)]
    keys = [body[:1] + b"\xc0" + bytes((number,)) + body[1:] for number, body in enumerate(bodies)]
    data = file(b"".join(keys))
    parts = list(decode_file(data))
    assert len(parts) == len(bodies)
    for cut in range(len(data)):
        reader = FileReader()
        reader.feed(data[:cut])
        found = list(reader.parts())
        reader.feed(data[cut:])
        reader.end()
        assert [*found, *reader.parts()] == parts, cut
        assert reader.is_done


def test_complete_records_are_yielded_before_the_file_ends() -> None:
    data = written([b"a" * 50, b"b" * 50])
    reader = FileReader()
    reader.feed(data[: data.index(b"key:1") + 8])
    assert [part.key for part in reader.parts() if isinstance(part, KeyRecord)] == [b"key:0"]
    assert not reader.is_done


def test_a_large_value_is_not_reparsed_for_every_chunk() -> None:
    tries = 0

    class Counting(FileReader):
        def _join(self) -> None:
            nonlocal tries
            tries += 1
            super()._join()

    data = b"".join(
        encode_file(
            [DatabaseRecord(0, 1, 0, [KeyRecord(0, b"k", b"v" * 1_000_000)])],
            {},
            compress=False,
        )
    )
    reader = Counting()
    for start in range(0, len(data), 1000):
        reader.feed(data[start : start + 1000])
        assert not list(reader.parts()) or start > 900_000
    reader.end()
    list(reader.parts())
    assert reader.is_done
    assert tries < 30


def test_bytes_after_the_file_are_kept() -> None:
    data = written([b"v"])
    with pytest.raises(BytesLeftOver) as caught:
        list(decode_file(data + b"*1\r\n"))
    assert caught.value.offset == len(data)
    _, reader = in_chunks(data + b"*1\r\n" + b"$4\r\nPING\r\n", 16)
    assert reader.rest() == b"*1\r\n$4\r\nPING\r\n"
    assert reader.offset == len(data)


@pytest.mark.parametrize("size", [1, 7, 1000])
def test_a_truncated_file_is_rejected_at_the_end_of_input(size: int) -> None:
    data = written([b"value", b"other"])
    for end in range(len(data)):
        with pytest.raises(CorruptFile):
            in_chunks(data[:end], size)


@pytest.mark.parametrize("size", [1, 7, 1000])
def test_any_flipped_bit_is_detected(size: int) -> None:
    data = written([b"value", b"other"])
    for at in range(len(data) - 8):
        bad = bytearray(data)
        bad[at] ^= 0x20
        with pytest.raises(CorruptFile):
            in_chunks(bytes(bad), size)


def test_data_fed_during_iteration_is_not_lost() -> None:
    data = written([b"a" * 50, b"b" * 50])
    cut = data.index(b"key:1") + 8
    reader = FileReader()
    reader.feed(data[:cut])
    parts = reader.parts()
    next(parts)
    reader.feed(data[cut:])
    reader.end()
    found = [*parts, *reader.parts()]
    assert [part.key for part in found if isinstance(part, KeyRecord)] == [b"key:0", b"key:1"]
    assert reader.is_done
