"""Measures the bytes in use in Python's object allocator and in malloc(), and releases free memory.

The compiled build keeps running totals of both. The pure-Python build asks Python, which walks all its pools
and takes 2 ms at a million keys, and glibc, which walks all free chunks and takes 25 ms per 100,000. Other C
libraries cannot be asked. Results are cached so that measuring uses at most 5% of the time.
"""

from __future__ import annotations

__lazy_modules__ = ["psutil"]

import ctypes
import os
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from mmap import PAGESIZE

import psutil

from starling.cluster.node.os import slabs
from starling.cluster.node.os.allocation_counter import counted_bytes, start_counting
from starling.cluster.node.os.descriptors import open_file
from starling.cluster.node.os.heap import Heap
from starling.cluster.node.os.python_pools import PythonPools
from starling.cluster.node.os.system import c_function, peak_resident_bytes
from starling.cluster.server.memory_accounting import CACHE_TIME_FACTOR, Allocated

HANDSHAKE_BYTES_MAX = 400 << 10
"""The most memory that a pending TLS handshake can use. The worst case is the largest ClientHello that
OpenSSL accepts; a typical handshake needs 60 kB.
"""
HANDSHAKE_OWN_BYTES_MAX = 8 << 10
"""The most memory that Python allocates for one pending TLS handshake, not counting what OpenSSL
allocates.
"""
WAITING_BYTES = 1 << 10
"""The memory of a TLS connection whose handshake has not begun."""
_RUNNING_TOTAL_CACHE_NS = 1_000_000
_STATM_BYTES_MAX = 256


class _MallInfo(ctypes.Structure):
    """glibc's struct mallinfo2: see mallinfo(3)."""

    _fields_ = tuple(
        (name, ctypes.c_size_t)
        for name in (
            "arena",
            "ordblks",
            "smblks",
            "hblks",
            "hblkhd",
            "usmblks",
            "fsmblks",
            "uordblks",
            "fordblks",
            "keepcost",
        )
    )


class OsMemory:
    """Measures the process's allocated memory for used_memory, and caches the result. The `handshakes`
    callback returns the number of pending TLS handshakes, and `waiting` that of the connections which wait
    for one. Their memory must not cause eviction.
    """

    def __init__(
        self, handshakes: Callable[[], int] = lambda: 0, waiting: Callable[[], int] = lambda: 0
    ) -> None:
        self._waiting = waiting
        self._handshakes = handshakes
        self.heap = Heap()
        self.relocator = slabs.SlabRelocator() if start_counting() and slabs.install() else None
        self._measure = self._read_totals if self.relocator else partial(self._walk, _counter())
        self._cached: Allocated | None = None

    def allocated(self, *, force: bool = False) -> Allocated:
        """Returns the cached measurement, or a new one if the cache has expired or `force` is set."""
        if force or self._cached is None or time.perf_counter_ns() >= self._cached.cached_until_ns:
            self._cached = self._measure()
        return self._cached

    def _read_totals(self) -> Allocated:
        size, blocks, fragmented_bytes, dirty_bytes = slabs.statistics()
        includes_native_libraries, has_large_bytes, is_running_total = False, True, True
        return Allocated(  # Keywords would double the cost.
            size,
            counted_bytes(),
            self._handshakes() * HANDSHAKE_OWN_BYTES_MAX + self._waiting() * WAITING_BYTES,
            time.perf_counter_ns() + _RUNNING_TOTAL_CACHE_NS,
            includes_native_libraries,
            has_large_bytes,
            blocks,
            is_running_total,
            fragmented_bytes,
            dirty_bytes,
        )

    def _walk(self, count: Callable[[], Allocated]) -> Allocated:
        # CPU time, since waiting for a CPU on a busy machine must not keep a stale figure for seconds.
        cpu_start_ns = time.thread_time_ns()
        counted = count()
        cost_ns = time.thread_time_ns() - cpu_start_ns
        each_bytes = HANDSHAKE_BYTES_MAX if counted.includes_native_libraries else HANDSHAKE_OWN_BYTES_MAX
        return counted._replace(
            handshake_bytes_max=self._handshakes() * each_bytes + self._waiting() * WAITING_BYTES,
            cached_until_ns=time.perf_counter_ns() + CACHE_TIME_FACTOR * cost_ns,
        )

    def release(self) -> None:
        """Releases all free memory. Python releases its own pools as soon as they are empty."""
        slabs.release_all()
        self.heap.release_all()
        self._cached = None


def _counter() -> Callable[[], Allocated]:
    """Returns a function that measures Python's pools and, with glibc, malloc()."""
    pools, mallinfo = PythonPools(), c_function("mallinfo2")
    if mallinfo is not None:
        mallinfo.restype = _MallInfo

    def count() -> Allocated:
        size, blocks = pools.measure()
        if mallinfo is None:
            return Allocated(
                size, 0, includes_native_libraries=False, has_large_bytes=False, small_blocks=blocks
            )
        info = mallinfo()
        return Allocated(size, int(info.uordblks) + int(info.hblkhd), small_blocks=blocks)

    return count


class ResidentMemory:
    """Reads the resident set size. /proc/self/statm stays open, since opening it costs three reads."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        self._descriptor: int | None = None
        with suppress(OSError):
            self._descriptor = open_file("/proc/self/statm", os.O_RDONLY)
        self.size_bytes()  # It may import psutil, which must not count as growth later.

    def size_bytes(self) -> int:
        """Returns the resident set size, or its peak if that cannot be read, because INFO must not fail."""
        try:
            # In a forked child, the descriptor is closed or describes the parent.
            if self._descriptor is not None and os.getpid() == self._pid:
                return int(os.pread(self._descriptor, _STATM_BYTES_MAX, 0).split()[1]) * PAGESIZE
            return psutil.Process().memory_info().rss
        except Exception:
            return peak_resident_bytes()

    def close(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None
