"""Tests for HyperLogLog encodings and estimates."""

from __future__ import annotations

import random
from functools import reduce
from types import ModuleType

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.store.values import hyperloglog
from starling.cluster.store.values.hyperloglog import DENSE_BYTES, add, is_sparse, murmur64a, new_sketch
from starling.cluster.store.values.sparse_registers import (
    HEADER,
    REGISTERS,
    CorruptSketch,
    EditableSketch,
    describe_runs,
)
from tests.support.pure_python import pure_python

SPARSE_BYTES_MAX = 3000
SEED = 0xADC83B19


def sketch_of(count: int, *, dense: bool = False) -> EditableSketch:
    sketch = new_sketch()
    if dense:
        hyperloglog.to_dense(sketch)
    for number in range(count):
        add(sketch, b"%d" % number, SPARSE_BYTES_MAX)
    return sketch


@pytest.mark.parametrize("count", [0, 1, 100, 5000])
def test_sparse_and_dense_encodings_agree(count: int) -> None:
    sparse, dense = sketch_of(count), sketch_of(count, dense=True)
    assert hyperloglog.read_registers(sparse) == hyperloglog.read_registers(dense)
    assert hyperloglog.estimate(sparse) == hyperloglog.estimate(dense)
    assert hyperloglog.estimate(dense) == pytest.approx(count, rel=0.03)
    assert is_sparse(sparse) == (count < 1000)


@given(st.integers(0, 1 << 32))
@pytest.mark.slow
def test_registers_of_six_bits_are_packed_and_unpacked(seed: int) -> None:
    source = random.Random(seed)
    registers = bytes(source.randrange(64) for _ in range(REGISTERS))
    sketch = sketch_of(0, dense=True)
    hyperloglog.raise_all(sketch, registers, SPARSE_BYTES_MAX)
    assert hyperloglog.read_registers(sketch) == registers
    whole = int.from_bytes(sketch[HEADER:], "little")
    for index in (0, 1, 2, 3, 4097, REGISTERS - 1):
        assert (whole >> 6 * index) & 63 == registers[index]


def test_an_element_seen_before_changes_nothing() -> None:
    for sketch in (sketch_of(50), sketch_of(50, dense=True)):
        before = bytes(sketch)
        assert not any(add(sketch, b"%d" % number, SPARSE_BYTES_MAX) for number in range(50))
        assert bytes(sketch) == before


def test_the_estimate_is_cached_until_a_register_changes() -> None:
    sketch = sketch_of(10)
    assert hyperloglog.cached_estimate(sketch) is None
    hyperloglog.cache_estimate(sketch, 10)
    assert hyperloglog.cached_estimate(sketch) == 10
    add(sketch, b"another", SPARSE_BYTES_MAX)
    assert hyperloglog.cached_estimate(sketch) is None


def test_raising_all_registers_is_a_union() -> None:
    left, right = sketch_of(300), new_sketch()
    for number in range(200, 400):
        add(right, b"%d" % number, SPARSE_BYTES_MAX)
    union = bytes(map(max, hyperloglog.read_registers(left), hyperloglog.read_registers(right), strict=False))
    hyperloglog.raise_all(left, union, SPARSE_BYTES_MAX)
    hyperloglog.raise_all(right, union, 400)
    assert (is_sparse(left), is_sparse(right)) == (True, False)
    for sketch in (left, right):
        assert hyperloglog.read_registers(sketch) == hyperloglog.read_registers(sketch_of(400))


def test_is_sketch_rejects_invalid_headers() -> None:
    dense, sparse = sketch_of(3, dense=True), sketch_of(3)
    for value in (dense, sparse, bytes(sparse)):
        assert hyperloglog.is_sketch(value)
    unknown_encoding = bytearray(sparse)
    unknown_encoding[4] = 2
    for wrong in (dense[:-1], dense + b"\0", sparse[: HEADER - 1], b"hyll" + sparse[4:], unknown_encoding, 5):
        assert not hyperloglog.is_sketch(wrong)
    assert len(dense) == DENSE_BYTES


def test_a_corrupt_sketch_is_rejected() -> None:
    truncated = hyperloglog.editable(sketch_of(3)[:-1])
    for work in (hyperloglog.to_dense, hyperloglog.estimate, hyperloglog.read_registers):
        with pytest.raises(CorruptSketch):
            work(truncated)


def test_estimates_for_impossible_and_zero_registers() -> None:
    assert hyperloglog.estimate_registers(b"\x3f" * REGISTERS) == 1 << 63
    assert hyperloglog.estimate_registers(bytes(REGISTERS)) == 0


def test_runs_are_formatted_as_in_pfdebug_decode() -> None:
    sketch = new_sketch()
    assert describe_runs(sketch) == b"Z:16384"
    add(sketch, b"hello", SPARSE_BYTES_MAX)
    index, rank = hyperloglog.hash_element(b"hello")
    expected = b"Z:%d v:%d,1 Z:%d" % (index, rank, REGISTERS - index - 1)
    assert describe_runs(sketch) == expected


def test_merging_keeps_the_highest_value_of_each_register() -> None:
    source = random.Random(3)
    sketches = [
        bytes(sketch_of(0, dense=True)[:HEADER]) + source.randbytes(DENSE_BYTES - HEADER) for _ in "ab"
    ]
    sketches.append(bytes(sketch_of(500)))
    expected = bytes(map(max, *map(hyperloglog.read_registers, sketches), strict=False))
    assert reduce(hyperloglog.merge, sketches, None) == expected


def outcomes(module: ModuleType, start: bytes, seed: int) -> list[object]:
    """Applies random operations to a sketch, and returns each result and the bytes after it."""
    source, sketch = random.Random(seed), module.editable(start)
    found: list[object] = []
    try:
        for _ in range(source.randrange(60)):
            found += (module.add(sketch, source.randbytes(source.randrange(20)), 150), bytes(sketch))
        registers = bytearray(module.read_registers(sketch))
        first = source.choice((0, 5000, REGISTERS - 60))
        for index in source.choices(range(first, first + 60), k=100):
            registers[index] = max(registers[index], source.choice((1, 1, 2)))
        module.raise_all(sketch, bytes(registers), 300)
        found += (module.estimate(sketch), bytes(sketch))
    except CorruptSketch:
        found.append("corrupt")
    return found


def test_both_builds_write_the_same_bytes() -> None:
    reference, source = pure_python("starling.cluster.store.values.hyperloglog"), random.Random(4)
    empty = bytes(new_sketch())
    dense_header = bytes(sketch_of(0, dense=True)[:HEADER])
    for seed in range(200):
        start = source.choice(
            (
                empty,
                empty,
                empty[:-1],
                empty[:HEADER] + source.randbytes(source.randrange(12)),
                empty[:HEADER] + b"\x80\x81" * 10 + b"\x7f\xe1",
                dense_header + source.randbytes(DENSE_BYTES - HEADER),
            )
        )
        assert outcomes(hyperloglog, start, seed) == outcomes(reference, start, seed), seed


@pytest.mark.parametrize("size", range(24))
def test_murmur_hash_depends_on_every_byte_and_the_seed(size: int) -> None:
    data = bytes(range(1, size + 1))
    hashed = murmur64a(data, SEED)
    assert 0 <= hashed < 1 << 64
    for at in range(size):
        assert murmur64a(data[:at] + b"\0" + data[at + 1 :], SEED) != hashed
    assert murmur64a(data + b"\0", SEED) != hashed
    assert murmur64a(data, SEED + 1) != hashed
    assert murmur64a(bytearray(data), SEED) == hashed


def test_murmur_hash_selects_the_same_register_as_redis() -> None:
    """After `PFADD k hello` on redis-server 7.0.15, PFDEBUG GETREG shows that register 9216 is set."""
    assert murmur64a(b"", 0) == 0
    assert murmur64a(b"hello", SEED) & 0x3FFF == 9216
