"""Tests for the incremental AOF parser."""

from __future__ import annotations

from itertools import accumulate

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.aof import Annotation, AofReader, CorruptAof, position_line, timestamp_line
from starling.protocol.resp.primitives import encode_command

COMMANDS = st.lists(st.lists(st.binary(max_size=40), min_size=1, max_size=5), max_size=8)


def read_all(reader: AofReader) -> list[list[bytes] | Annotation]:
    found = []
    while (record := reader.next()) is not None:
        found.append(record)
    return found


@given(COMMANDS, st.integers(1, 30))
def test_commands_round_trip_for_any_chunk_size(commands: list[list[bytes]], part_bytes: int) -> None:
    data = b"".join(map(encode_command, commands))
    reader = AofReader()
    found: list[list[bytes] | Annotation] = []
    for at in range(0, len(data), part_bytes):
        reader.feed(data[at : at + part_bytes])
        found += read_all(reader)
    assert found == commands
    assert reader.position == len(data)


def test_timestamp_annotations_are_parsed() -> None:
    reader = AofReader(100)
    reader.feed(timestamp_line(1628217473) + b"#something else\r\n" + encode_command([b"PING"]))
    timestamp, other, command = read_all(reader)
    assert (timestamp.unix_s, other.unix_s, command) == (1628217473, None, [b"PING"])
    assert reader.position == 100 + len(b"#TS:1628217473\r\n#something else\r\n*1\r\n$4\r\nPING\r\n")


def test_an_incomplete_record_stays_buffered() -> None:
    whole = encode_command([b"SET", b"key", b"value"])
    for size in range(len(whole)):
        reader = AofReader()
        reader.feed(whole + whole[:size])
        assert len(read_all(reader)) == 1
        assert reader.position == len(whole)
        reader.feed(whole[size:])
        assert read_all(reader) == [[b"SET", b"key", b"value"]]
        assert reader.position == 2 * len(whole)


@pytest.mark.parametrize(
    ("data", "offset", "reason"),
    [
        (b"+OK\r\n", 0, "number of arguments"),
        (b"*x\r\n", 0, "number of arguments"),
        (b"*0\r\n", 0, "without a name"),
        (b"*-1\r\n", 0, "number of arguments"),
        (b"garbage\n", 0, "number of arguments"),
        (b"*1x", 0, "number of arguments"),
        (b"5\r", 0, "number of arguments"),
        (b"*1\r\nPI", 4, "argument's length"),
        (b"*1\r\n+PING\r\n", 4, "argument's length"),
        (b"*1\r\n$-4\r\nPING\r\n", 4, "argument's length"),
        (b"*1\r\n$4\r\nPINGPONG\r\n", 12, "line end"),
        (b"*1\r\n$4\r\nPING\n\r", 12, "line end"),
        (b"*1\r\n$4\r\nPINGx", 12, "line end"),
        (b"*" + b"1" * 40, 0, "shorter line"),
        (b"#" + b"x" * 2000, 0, "shorter line"),
        (b"*1\r\n$" + b"9" * 20 + b"\r\n", 4, "argument's length"),
    ],
)
def test_corruption_is_reported_with_its_offset(data: bytes, offset: int, reason: str) -> None:
    first = encode_command([b"SELECT", b"0"])
    reader = AofReader()
    reader.feed(first + data)
    assert reader.next() == [b"SELECT", b"0"]
    with pytest.raises(CorruptAof, match=reason) as caught:
        reader.next()
    assert caught.value.offset == len(first) + offset
    assert reader.position == len(first)


@pytest.mark.parametrize("chunk_bytes", [1, 13, 64, 1000])
def test_annotations_between_commands_differ_from_values_that_resemble_them(chunk_bytes: int) -> None:
    plain, similar = [b"SET", b"k", b"v"], [b"SET", b"#k", b"\r\n#REPL:9\r\n"]
    records = [plain, b"1", plain, plain, similar, plain, b"2", b"3", similar, b"4", plain]
    encoded = [position_line(each) if isinstance(each, bytes) else encode_command(each) for each in records]
    data, reader, found = b"".join(encoded), AofReader(), []
    for at in range(0, len(data), chunk_bytes):
        reader.feed(data[at : at + chunk_bytes])
        found += [(getattr(each, "position", each), reader.position) for each in iter(reader.next, None)]
    assert found == list(zip(records, accumulate(map(len, encoded)), strict=True))
