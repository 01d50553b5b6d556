"""Tests the allocation counter, which works only in the compiled build with the default allocator."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from starling.hot_path import IS_COMPILED

PROGRAM = """
from starling.cluster.node.os.allocation_counter import start_counting, counted_bytes
if start_counting() and start_counting():
    kept = [bytes(100_000), bytearray(b"x" * 200_000)]
    sizes = [counted_bytes()]
    kept[1] *= 2
    sizes.append(counted_bytes())
    del kept
    print(*[round(size / 100_000) for size in (*sizes, counted_bytes())])
"""


@pytest.mark.parametrize("allocator", ["default", "debug", "malloc"])
def test_allocations_are_counted_or_counting_is_reported_as_unavailable(allocator: str) -> None:
    output = subprocess.check_output(
        [sys.executable, "-c", PROGRAM], env=os.environ | {"PYTHONMALLOC": allocator}
    )
    assert output == (b"3 5 0\n" if IS_COMPILED and allocator == "default" else b"")
