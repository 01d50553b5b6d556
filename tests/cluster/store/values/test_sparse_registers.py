"""Tests for the sparse HyperLogLog encoding."""

from __future__ import annotations

import random
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.store.values import hyperloglog
from starling.cluster.store.values.sparse_registers import (
    HEADER,
    REGISTERS,
    VALUE_MAX,
    CorruptSketch,
    EditableSketch,
    NeedsDense,
    codes,
    count_values,
    expand,
    zeros,
)

changes = st.lists(
    st.tuples(st.one_of(st.integers(0, 80), st.integers(0, REGISTERS - 1)), st.integers(1, 4)), max_size=80
)


def new_sketch() -> EditableSketch:
    return EditableSketch(hyperloglog.new_sketch())


@given(changes)
def test_registers_are_raised_and_never_lowered(wanted: list[tuple[int, int]]) -> None:
    sketch = new_sketch()
    model = [0] * REGISTERS
    for index, value in wanted:
        changed = sketch.raise_register(index, value, 1 << 20)
        assert changed == (value > model[index])
        model[index] = max(value, model[index])
    assert list(expand(sketch)) == model
    assert count_values(sketch) == Counter(model)


@pytest.mark.parametrize("spread", [40, 300, REGISTERS])
@pytest.mark.parametrize("value_max", [1, 3, VALUE_MAX])
@pytest.mark.slow
def test_using_marks_gives_the_same_bytes_as_a_full_walk(spread: int, value_max: int) -> None:
    source = random.Random(spread + value_max)
    marked = new_sketch()
    for _ in range(1500):
        change = source.randrange(spread), source.randrange(value_max) + 1, 1 << 20
        walked = EditableSketch(marked)
        assert marked.raise_register(*change) == walked.raise_register(*change)
        assert marked == walked


def test_adjacent_runs_of_equal_value_are_merged() -> None:
    sketch = new_sketch()
    for index in range(8):
        sketch.raise_register(index, 3, 1 << 20)
    assert [run for _, *run in codes(sketch)] == [[3, 4], [3, 4], [0, REGISTERS - 8]]


def test_too_high_a_value_or_too_many_bytes_need_the_dense_encoding() -> None:
    sketch = new_sketch()
    with pytest.raises(NeedsDense):
        sketch.raise_register(5, VALUE_MAX + 1, 1 << 20)
    with pytest.raises(NeedsDense):
        sketch.raise_register(5, 1, len(sketch) + 1)
    assert sketch == new_sketch()
    assert sketch.raise_register(5, VALUE_MAX, len(sketch) + 2)


@pytest.mark.parametrize("count", [0, 1, 64, 65, 256, 257, REGISTERS])
def test_zero_runs_of_any_length_expand_to_zero_registers(count: int) -> None:
    rest = zeros(REGISTERS - count)
    sketch = bytes(HEADER) + zeros(count) + rest
    assert expand(sketch) == bytes(REGISTERS)


def test_a_corrupt_sketch_is_rejected() -> None:
    whole = zeros(REGISTERS)
    for body in (b"", zeros(5), whole + zeros(1), whole + b"\x80", b"\x7f", whole * (1 << 20)):
        for read in (expand, count_values):
            with pytest.raises(CorruptSketch):
                read(bytes(HEADER) + body)
    with pytest.raises(CorruptSketch):
        EditableSketch(bytes(HEADER) + zeros(5)).raise_register(5, 1, 1 << 20)


def test_random_bytes_raise_only_corrupt_sketch() -> None:
    source = random.Random(7)
    for _ in range(2000):
        sketch = EditableSketch(bytes(HEADER) + source.randbytes(source.randrange(12)))
        for _ in range(4):
            try:
                sketch.raise_register(source.randrange(REGISTERS), source.randrange(1, 33), 1 << 20)
            except CorruptSketch:
                break
