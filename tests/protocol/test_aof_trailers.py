"""Tests for the encoding of the AOF's trailers and checksums."""

from random import Random
from zlib import crc32

from starling.protocol.aof_primitives import add_instruction, add_short_trailer, crc_from
from starling.protocol.aof_trailers import Trailer, parse_trailer


def test_the_checksum_is_that_of_zlib_at_every_size():
    random = Random(0)
    for size in (*range(600), 100_003):
        data, start, crc = bytearray(random.randbytes(size + 3)), random.randrange(4), random.getrandbits(32)
        assert crc_from(data, start, crc) == crc32(data[start:], crc)


def test_a_short_trailer_gives_its_batch_offsets_and_checksum():
    random = Random(0)
    for size in range(1, 1100):
        data, delta = bytearray(b"ab" + random.randbytes(size)), bytearray()
        for kind, count in zip(b"gcp", (1, size, 2), strict=True):
            add_instruction(delta, kind, count)
        assert add_short_trailer(data, 2, delta, crc32(b"ab")) == crc32(data)
        expected = Trailer(2, 2 + size, len(data), size + 65, size + 37, -1, delta, None, crc32(data))
        assert parse_trailer(bytes(data), len(data)) == expected


def test_a_stored_trailer_that_counts_its_run_reads_like_one_that_does_not():
    for line in (b"#SUM:30 900 0 2 c21 0000abcd\r\n", b"#SUM:530 900 0 2 f0s500c21 0000abcd\r\n"):
        trailer = parse_trailer(line, 1000 + len(line))
        assert (trailer.batch_start, trailer.offset, trailer.delta) == (970, 900, b"c21")
