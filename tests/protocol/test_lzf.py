"""Tests for LZF compression."""

import random
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.lzf import CorruptLzf, compress, decompress, decompress_some
from tests.support.oracle import Oracle


def texts(count: int, seed: int) -> list[bytes]:
    """Returns random inputs of various sizes, made of repeated chunks, runs and noise."""
    source = random.Random(seed)
    inputs = []
    for _ in range(count):
        chunks = [source.randbytes(source.randint(1, 30)) for _ in range(source.randint(1, 12))]
        chunks += [b"ab", b"a" * source.randint(1, 300), b"hello world "]
        size = source.choice([21, 25, 60, 100, 300, 1000, 9000, 20000])
        inputs.append(b"".join(source.choices(chunks, k=size))[:size])
    return inputs


@given(st.lists(st.sampled_from([b"a", b"b", b"abc", b"\x00", b"\xff" * 9, b"0123456789" * 30])))
def test_round_trip(chunks: list[bytes]) -> None:
    text = b"".join(chunks)
    packed = compress(text, len(text) - 4)
    if packed is not None:
        assert len(packed) <= len(text) - 4
        assert decompress(packed, len(text)) == text


def test_large_inputs_round_trip() -> None:
    for text in texts(40, seed=1):
        packed = compress(text, len(text) - 4)
        assert packed is None or decompress(packed, len(text)) == text


def test_incompressible_data_gives_none() -> None:
    noise = random.Random(1).randbytes(20000)
    assert compress(noise, len(noise) - 4) is None
    assert compress(noise[:100], 96) is None
    assert compress(b"", 10) is None
    assert compress(b"aaaa", 0) is None


@pytest.mark.parity
def test_the_same_bytes_as_liblzf_in_redis(oracle: Oracle) -> None:
    for text in texts(150, seed=2):
        oracle.call("SET", "lzf", text)
        payload = oracle.call("DUMP", "lzf").text
        packed = compress(text, len(text) - 4)
        if packed is None:
            assert text in payload
        else:
            assert payload[1:2] == b"\xc3"
            assert payload[-10 - len(packed) : -10] == packed
            assert len(payload) < len(packed) + 1 + 1 + 5 + 5 + 10 + 1


@pytest.mark.parity
@pytest.mark.parametrize("letters", [2, 16, 24])
def test_the_same_bytes_as_redis_with_many_matches_and_hash_collisions(oracle: Oracle, letters: int) -> None:
    source = random.Random(letters)
    text = bytes(source.choices(source.sample(range(256), letters), k=70_000))
    oracle.call("SET", "lzf", text)
    payload = oracle.call("DUMP", "lzf").text
    assert payload[:-10].endswith(len(text).to_bytes(4) + compress(text, len(text) - 4))


@given(st.binary(max_size=200), st.integers(0, 1000))
def test_garbage_is_rejected_or_decompresses_to_the_declared_size(data: bytes, size: int) -> None:
    with suppress(CorruptLzf):
        assert len(decompress(data, size)) == size


@pytest.mark.parametrize(
    ("data", "size", "reason"),
    [
        (b"\x05abc", 6, "literal cut short"),
        (b"\x00a\x20", 4, "reference cut short"),
        (b"\x00a\xe0", 9, "reference cut short"),
        (b"\x00a\x20\x01", 4, "reference before the start"),
        (b"\x20\x00", 3, "reference before the start"),
        (b"\x00a", 2, "shorter than declared"),
        (b"\x02abc", 2, "longer than declared"),
        (b"\x00a", 1 << 60, "declared size is impossibly large"),
    ],
)
def test_errors_give_the_reason(data: bytes, size: int, reason: str) -> None:
    with pytest.raises(CorruptLzf, match=reason):
        decompress(data, size)


@pytest.mark.parity
def test_barely_compressible_values_are_compressed_when_redis_does(oracle: Oracle) -> None:
    source = random.Random(3)
    outcomes = set()
    for repeated_bytes in range(0, 60, 4):
        chunks = [source.randbytes(500) for _ in range(20)]
        text = b"".join(chunk + chunk[:repeated_bytes] for chunk in chunks)
        oracle.call("SET", "lzf", text)
        is_plain = compress(text, len(text) - 4) is None
        assert is_plain == (text in oracle.call("DUMP", "lzf").text)
        outcomes.add(is_plain)
    assert outcomes == {True, False}


@pytest.mark.parametrize(("arrived", "wanted"), [(33, 1), (40, 1000), (10_000, 300)])
def test_decompressing_in_blocks_stops_between_tokens(arrived: int, wanted: int) -> None:
    for text in texts(10, seed=2):
        packed, output = compress(text, 2 * len(text)), b""
        while packed:
            known = len(output)
            used, output = decompress_some(output, packed[:arrived], wanted)
            assert 0 < len(output) - known < wanted + 264
            packed = packed[used:]
        assert output == text
    assert decompress_some(b"a", b"\x05abc", wanted) == (0, b"a")
    with pytest.raises(CorruptLzf, match="before the start"):
        decompress_some(b"a", b"\x20\x01", wanted)
