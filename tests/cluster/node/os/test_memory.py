"""Tests the measurement of allocated memory."""

from __future__ import annotations

import mmap
from contextlib import closing
from resource import RUSAGE_SELF, getrusage
from sys import executable, getsizeof

import pytest

from starling.cluster.node.os.memory import OsMemory, ResidentMemory
from starling.cluster.node.os.system import peak_resident_bytes
from tests.support.platforms import needs_glibc
from tests.support.process import output_of

MEGABYTE = 1 << 20
_MEASURE = """
from starling.cluster.node.os.memory import OsMemory
memory, objects, sizes = OsMemory(), [b""] * {count}, []
for length in (0, {length}, 0):
    objects[:] = [bytes(length) for _ in objects]
    memory.release()
    sizes.append(memory.allocated().{field})
print(sizes[1] - sizes[0], sizes[2] - sizes[0])
"""


def growth(field: str, count: int, length: int) -> list[int]:
    """Returns the growth with some objects, and after they are freed. It is measured in a new process,
    because here the threads of other tests allocate and free memory too.
    """
    code = _MEASURE.format(field=field, count=count, length=length)
    return [*map(int, output_of(executable, "-c", code).split())]


@needs_glibc
def test_large_objects_are_counted_in_bytes_until_they_are_freed() -> None:
    held, freed = growth("large_bytes", 20, MEGABYTE)
    assert 20 * MEGABYTE <= held < 22 * MEGABYTE
    assert freed < 2 * MEGABYTE


@pytest.mark.parametrize("size", [48, 448])
def test_small_objects_are_counted_by_their_size(size: int) -> None:
    held, freed = growth("small_bytes", 20_000, size - getsizeof(b""))
    assert held == pytest.approx(20_000 * size, abs=50_000)
    assert freed < 50_000


@needs_glibc
def test_freed_memory_is_reused_without_page_faults() -> None:
    OsMemory()

    def page_faults(count: int) -> int:
        before = getrusage(RUSAGE_SELF).ru_minflt
        for _ in range(count):
            assert len([b"x" * 200_000 for _ in range(40)]) == 40
        return getrusage(RUSAGE_SELF).ru_minflt - before

    page_faults(1)
    assert page_faults(20) < 1000


def test_a_measurement_is_cached(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("starling.cluster.node.os.memory.CACHE_TIME_FACTOR", 10**9)
    monkeypatch.setattr("starling.cluster.node.os.memory._RUNNING_TOTAL_CACHE_NS", 10**12)
    memory = OsMemory()
    first = memory.allocated()
    kept = [bytes(MEGABYTE)]
    assert memory.allocated() is memory.allocated()
    del kept
    memory.release()
    assert memory.allocated() is not first


def test_resident_memory_is_reported_in_bytes() -> None:
    with closing(ResidentMemory()) as resident, mmap.mmap(-1, 16 * MEGABYTE) as pages:
        before = resident.size_bytes()
        assert 10 * MEGABYTE < before < 2 * peak_resident_bytes() < 100_000 * MEGABYTE
        for start in range(0, len(pages), mmap.PAGESIZE):
            pages[start] = 1
        assert resident.size_bytes() > before + 8 * MEGABYTE
    assert resident.size_bytes() > 10 * MEGABYTE  # without the descriptor, as on other systems
