"""The twin of cluster/node/os/allocation_counter.py, in the form that runs."""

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
def test_it_follows_what_is_allocated_or_says_that_it_cannot(allocator: str) -> None:
    told = subprocess.check_output(
        [sys.executable, "-c", PROGRAM], env=os.environ | {"PYTHONMALLOC": allocator}
    )
    assert told == (b"3 5 0\n" if IS_COMPILED and allocator == "default" else b"")
