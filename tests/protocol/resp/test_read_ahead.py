"""Tests for read_ahead(), the fast path for parsing many commands at once from an AOF or replication
stream.
"""

from __future__ import annotations

from itertools import accumulate
from random import Random

import pytest

from starling.protocol.aof import AofReader
from starling.protocol.psync import CommandStream
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import read_ahead

PADDED = b"*1\r\n$04\r\nPING\r\n"


def test_it_stops_at_the_first_non_canonical_command() -> None:
    buffer = bytearray(encode_command([b"A"]) + encode_command([b"B"]) + PADDED + encode_command([b"C"]))
    assert read_ahead(buffer, len(buffer)) == [[b"B"], [b"A"]]


@pytest.mark.parametrize("chunk_bytes", [7, 100, 5000, 1 << 20])
@pytest.mark.slow
def test_offsets_count_every_byte_for_any_chunk_size(chunk_bytes: int) -> None:
    kinds = [[b"SET", b"k", b"v"], [b"SET", b"k", b"\r\n"], [b"PING"], [b"DEL", *[b"k"] * 3000]]
    commands = Random(1).choices(kinds, (50, 5, 3, 1), k=500)
    raws = [PADDED if argv == [b"PING"] else encode_command(argv) for argv in commands]
    wire, stream, file = b"".join(raws), CommandStream(), AofReader()
    streamed, loaded = [], []
    for at in range(0, len(wire), chunk_bytes):
        stream.feed(wire[at : at + chunk_bytes])
        file.feed(wire[at : at + chunk_bytes])
        streamed += list(iter(stream.next, None))
        loaded += [(record, file.position) for record in iter(file.next, None)]
    assert streamed == list(zip(commands, raws, strict=True))
    assert loaded == list(zip(commands, accumulate(map(len, raws)), strict=True))
