"""Tests that large bulk strings pass through the parsers and the writer intact, and without a long copy."""

import tracemalloc
from itertools import pairwise
from random import Random

import pytest

from starling.protocol.psync import CommandStream
from starling.protocol.resp.large_bulks import LARGE_BYTES, References, command_pieces
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import Limits, QueryBufferExceeded, RequestReader
from starling.protocol.resp.types import MapReply, Push
from starling.protocol.resp.writer import encode

LARGE = Random(1).randbytes(LARGE_BYTES)
COMMANDS = [[b"PING"], [b"MSET", LARGE, LARGE + b"\r\n", b"", LARGE[1:]], [LARGE], [b"GET", b"k"]]


@pytest.mark.parametrize("seed", range(40))
def test_both_parsers_accept_any_split(seed):
    random, raws = Random(seed), [*map(encode_command, COMMANDS)]
    wire, cuts, at = b"".join(raws), {0}, 0
    while (at := wire.find(b"\r\n", at + 1)) > 0:
        cuts.update(cut for cut in range(at - 1, at + 3) if random.random() < seed / 39)
    reader, stream, requests, commands = RequestReader(), CommandStream(), [], []
    for start, end in pairwise(sorted({*cuts, len(wire)})):
        reader.feed(wire[start:end])
        stream.feed(wire[start:end])
        if random.random() < 0.7 or end == len(wire):
            requests += iter(reader.next, None)
            commands += iter(stream.next, None)
    assert requests == COMMANDS
    assert reader.pending_bytes() == 0
    assert commands == list(zip(COMMANDS, raws, strict=True))


@pytest.mark.parametrize("kind", [RequestReader, CommandStream])
def test_no_read_allocates_a_whole_argument(kind):
    parser, wire = kind(), encode_command([b"SET", b"k", LARGE * 16])
    tracemalloc.start()
    try:
        for start in range(0, len(wire), 1 << 16):
            before = tracemalloc.get_traced_memory()[0]
            tracemalloc.reset_peak()
            parser.feed(wire[start : start + (1 << 16)])
            found = parser.next()
            assert tracemalloc.get_traced_memory()[1] - before < len(wire) // 2
    finally:
        tracemalloc.stop()
    assert found is not None


def test_a_large_argument_counts_toward_the_query_buffer_limit():
    reader = RequestReader(Limits(query_buffer_bytes=2 * LARGE_BYTES))
    for data in (b"*1\r\n$9999999\r\n", LARGE):
        reader.feed(data)
        assert reader.next() is None
    assert reader.pending_bytes() == 14 + LARGE_BYTES
    with pytest.raises(QueryBufferExceeded):
        reader.feed(LARGE)


@pytest.mark.parametrize("reply", [LARGE, [b"a", LARGE, LARGE], Push([1, MapReply([b"f", LARGE])])], ids=type)
def test_the_writer_refers_to_large_strings(reply):
    copied, out, references = bytearray(), bytearray(), References()
    encode(reply, 3, copied)
    encode(reply, 3, out, references)
    assert len(copied) - references.size_bytes == len(out) < 100
    assert b"".join(references.take_pieces(out)) == copied
    assert references.size_bytes == 0


def test_a_command_in_pieces_refers_to_its_large_arguments():
    pieces = command_pieces(COMMANDS[1])
    assert b"".join(pieces) == encode_command(COMMANDS[1])
    assert pieces[1] is LARGE
