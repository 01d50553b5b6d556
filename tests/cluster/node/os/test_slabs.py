"""Tests the slab allocator, each time in a new process, because it cannot be uninstalled."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from starling.hot_path import IS_COMPILED, IS_SANITIZED

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not IS_COMPILED, reason="needs the compiled build")]

PRELUDE = """
from ctypes import c_size_t, memset, pythonapi, string_at
from starling.cluster.node.os import slabs
malloc, calloc, realloc, free = (pythonapi["PyMem_" + name] for name in "Malloc Calloc Realloc Free".split())
for function, count in ((malloc, 1), (calloc, 2), (realloc, 2), (free, 1)):
    function.restype, function.argtypes = c_size_t, [c_size_t] * count
"""

RANDOM_CALLS = """
from random import Random
random, blocks = Random(1), [(memset(malloc(size), 7, size), size, 7) for size in range(1, 3000, 10)]
assert slabs.install()
before = slabs.statistics()[0]
for step in range(15_000):
    index = random.randrange(len(blocks))
    bits = random.uniform(0, 18) if step % 200 else random.uniform(19, 24.2)
    address, size, fill = blocks[index]
    assert string_at(address, size) == bytes([fill]) * size
    wanted = random.choice((int(2**bits), (1 << int(bits)) + random.randint(-1, 1), size + size // 9))
    if random.random() < 0.5:
        address, size = realloc(address, wanted), min(size, wanted)
    else:
        free(address)
        address, size, fill = calloc(wanted, 1), wanted, 0
    assert address % 16 == 0 and string_at(address, size) == bytes([fill]) * size
    blocks[index] = memset(address, step % 256, wanted), wanted, step % 256
    if step % 20 == 0:
        random.choice((slabs.mark_idle_pages, slabs.release_some, slabs.release_all))()
while blocks:
    free(blocks.pop()[0])
assert abs(slabs.statistics()[0] - before) < 20_000
"""

IDLE_PAGES = """
assert slabs.install()
for _ in range(3):
    assert [bytes(1000) for _ in range(40_000)]
    slabs.mark_idle_pages()
    assert not slabs.release_some() and slabs.statistics()[3] > 39_000_000
slabs.mark_idle_pages()
assert len(list(iter(slabs.release_some, False))) > 5
assert slabs.statistics()[3] < 500_000
"""


def run(program: str, **environment: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", PRELUDE + program]
    return subprocess.run(command, env=os.environ | environment, capture_output=True, text=True, check=False)


def test_random_calls_keep_the_contents_and_the_total() -> None:
    result = run(RANDOM_CALLS)
    assert result.returncode == 0, result.stderr


def test_only_pages_that_stay_unused_are_released_and_in_steps() -> None:
    result = run(IDLE_PAGES)
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize("environment", [{"PYTHONMALLOC": "debug"}, {"PYTHONTRACEMALLOC": "1"}])
def test_a_debugging_allocator_is_left_in_place(environment: dict[str, str]) -> None:
    assert run("print(slabs.install())", **environment).stdout == "False\n"


@pytest.mark.skipif(not IS_SANITIZED, reason="needs make test-sanitizers")
@pytest.mark.release
@pytest.mark.parametrize("size", [4096, 1 << 17])
@pytest.mark.parametrize("error", ["memset(block, 0, size + 1)", "free(block); memset(block, 0, 1)"])
def test_address_sanitizer_sees_errors_within_the_slabs(error: str, size: int) -> None:
    program = f"assert slabs.install(); size = {size}; block, _ = malloc(size), malloc(size); {error}"
    assert "AddressSanitizer: use-after-poison" in run(program).stderr
