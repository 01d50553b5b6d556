"""The twin of protocol/resp/ahead.py, and both readers that use it."""

from __future__ import annotations

from itertools import accumulate
from random import Random

import pytest

from starling.protocol.aof import AofReader
from starling.protocol.psync import CommandStream
from starling.protocol.resp.ahead import read_ahead
from starling.protocol.resp.primitives import encode_command

PADDED = b"*1\r\n$04\r\nPING\r\n"


def test_it_stops_at_what_would_be_written_otherwise() -> None:
    buffer = bytearray(encode_command([b"A"]) + encode_command([b"B"]) + PADDED + encode_command([b"C"]))
    assert read_ahead(buffer, len(buffer)) == [[b"B"], [b"A"]]


@pytest.mark.parametrize("piece_bytes", [7, 100, 5000, 1 << 20])
def test_each_byte_is_counted_however_commands_are_cut(piece_bytes: int) -> None:
    kinds = [[b"SET", b"k", b"v"], [b"SET", b"k", b"\r\n"], [b"PING"], [b"DEL", *[b"k"] * 3000]]
    commands = Random(1).choices(kinds, (50, 5, 3, 1), k=500)
    raws = [PADDED if argv == [b"PING"] else encode_command(argv) for argv in commands]
    wire, stream, file = b"".join(raws), CommandStream(), AofReader()
    streamed, loaded = [], []
    for at in range(0, len(wire), piece_bytes):
        stream.feed(wire[at : at + piece_bytes])
        file.feed(wire[at : at + piece_bytes])
        streamed += list(iter(stream.next, None))
        loaded += [(record, file.position) for record in iter(file.next, None)]
    assert streamed == list(zip(commands, raws, strict=True))
    assert loaded == list(zip(commands, accumulate(map(len, raws)), strict=True))
