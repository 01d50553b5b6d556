"""Checks that a command's cost grows at most logarithmically with the size of the collection.

The cost is counted, not timed: bytecode instructions for Python code, and peak allocated bytes for copies
made in C. The median request is used, because an occasional table resize is amortized over the others.
"""

from __future__ import annotations

import random
import statistics
import sys
import tracemalloc
from collections.abc import Iterator
from itertools import product
from types import FrameType
from typing import Any

import pytest

import starling
from tests.cluster.commands.complexity import CASES, Case, filled
from tests.support.local import Local

pytestmark = pytest.mark.skipif(starling.IS_COMPILED, reason="the compiled build runs no bytecode to count")

SIZES = (2_000, 20_000)
REQUESTS = 11
STEPS_RATIO_MAX = 1.5
"""The most that a command's bytecode instruction count may grow when the collection grows from 2,000 to
20,000 elements. Logarithmic growth gives a factor of 1.30.
"""
STEPS_SLACK = 60
BYTES_RATIO_MAX = 2.0
BYTES_SLACK = 4000
"""Bytes added to the limit on a command's peak allocation on the large test collection. Copying a
whole collection would take 160,000 instead of 16,000 bytes, so this allowance cannot hide a copy.
"""


class Instructions:
    """A context manager that counts the bytecode instructions and calls that Python executes."""

    def __init__(self) -> None:
        self.count = 0

    def __enter__(self) -> Instructions:
        self._before = sys.gettrace()
        sys.settrace(self._trace)
        return self

    def __exit__(self, *_: object) -> None:
        sys.settrace(self._before)

    def _trace(self, frame: FrameType, event: str, _: Any) -> Any:
        frame.f_trace_opcodes = True
        frame.f_trace_lines = False
        self.count += event in ("opcode", "call")
        return self._trace


def steps(node: Local, case: Case, size: int, first: int) -> float:
    found = []
    for n in range(first, first + REQUESTS):
        request = case.request(n, size)
        with Instructions() as ran:
            node.call(*request)
        found.append(ran.count)
    return statistics.median(found)


def peak_bytes(node: Local, case: Case, size: int, first: int) -> float:
    found = []
    for n in range(first, first + REQUESTS):
        request = case.request(n, size)
        before, _ = tracemalloc.get_traced_memory()
        tracemalloc.reset_peak()
        node.call(*request)
        found.append(tracemalloc.get_traced_memory()[1] - before)
    return statistics.median(found)


@pytest.fixture(scope="module")
def nodes() -> dict[tuple[str, int], Local]:
    """Builds one Starling node per collection type and size, each holding one such collection."""
    kinds = dict.fromkeys(case.kind for case in CASES)
    return {(kind, size): filled(kind, size) for kind, size in product(kinds, SIZES)}


@pytest.fixture
def traced() -> Iterator[None]:
    tracemalloc.start()
    yield
    tracemalloc.stop()


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
@pytest.mark.slow
def test_cost_does_not_grow_with_size(nodes: dict[tuple[str, int], Local], traced: None, case: Case) -> None:
    counted = []
    for size in SIZES:
        node = nodes[case.kind, size]
        node.call(*case.request(0, size))  # warm up any lazily built structures
        counted.append((steps(node, case, size, 1), peak_bytes(node, case, size, 1 + REQUESTS)))
    (steps_small, bytes_small), (steps_large, bytes_large) = counted
    assert steps_large <= steps_small * STEPS_RATIO_MAX + STEPS_SLACK
    assert bytes_large <= bytes_small * BYTES_RATIO_MAX + BYTES_SLACK


def test_the_counters_detect_linear_work() -> None:
    """Checks that the measurements can detect O(n) work: HGETALL's copy must show in the peak allocation, and
    LPOS's search in the instruction count.
    """
    walk = Case("HGETALL", "hash", lambda n, size: ("HGETALL", "k"))
    scan = Case("LPOS", "list", lambda n, size: ("LPOS", "k", "absent"))
    node = filled("hash", 5000)
    tracemalloc.start()
    assert peak_bytes(node, walk, 0, 0) > 40_000
    tracemalloc.stop()
    few, many = (steps(filled("list", size), scan, size, 0) for size in (100, 2000))
    assert many > 5 * few


@pytest.mark.parametrize(("add", "difference"), [("SADD {} {}", "SDIFF"), ("ZADD {} 0 {}", "ZDIFF")])
@pytest.mark.slow
def test_a_difference_with_many_small_collections_is_not_quadratic(add: str, difference: str) -> None:
    def counted(size: int) -> float:
        node, others = Local(), [f"other{number}" for number in range(size // 2)]
        for number in range(size):
            node.call(*add.format("k", f"member{number}").split())
        for number, name in enumerate(others):
            node.call(*add.format(name, f"member{number}").split())
        numkeys = [len(others) + 1] if difference == "ZDIFF" else []
        with Instructions() as ran:
            assert len(node.call(difference, *numkeys, "k", *others)) == size // 2
        return ran.count

    assert counted(1200) < 6 * counted(300)


def test_dump_compresses_with_few_instructions_per_byte() -> None:
    node = Local()
    text = bytes(random.Random(1).choices(b"0123456789abcdef", k=10_000))
    node.call("SET", "text", text)
    with Instructions() as ran:
        payload = node.call("DUMP", "text")
    assert len(payload) < 0.9 * len(text)
    assert ran.count < 70 * len(text)
