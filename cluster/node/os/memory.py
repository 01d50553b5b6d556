"""What this process's two allocators have handed out: Python's count of small objects, and the C library's
bytes.

Python goes through all its pools for that: 2 ms at a million keys. The compiled form keeps a running total of
the bytes; the interpreted one asks the C library, which goes through all its free chunks: 25 ms for 100,000.
A count is kept until it is so old that the next one costs no more than 5% of the time.
"""

from __future__ import annotations

import ctypes
import os
import resource
import sys
import time
from collections.abc import Callable
from dataclasses import replace

from starling.cluster.node.os.allocation_counter import begin_tally, tallied_bytes
from starling.cluster.node.os.descriptors import read_file
from starling.cluster.node.os.heap import Heap
from starling.cluster.server.memory_accounting import Allocated

REST_PER_COST = 20
"""A count is kept for so many times what it took."""
HANDSHAKE_BYTES_MAX = 400 << 10
"""A TLS handshake takes 60 kB, and so much with the longest greeting that OpenSSL reads."""
HANDSHAKE_OWN_BYTES_MAX = 8 << 10
"""Of that, what is Python's."""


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
    """Counts, when it may. `handshakes` tells how many TLS handshakes are under way."""

    def __init__(self, handshakes: Callable[[], int] = lambda: 0) -> None:
        self._handshakes = handshakes
        self.heap = Heap()
        self._count = _counter()
        self._kept: Allocated | None = None

    def allocated(self, *, anew: bool = False) -> Allocated:
        """A count that is new, or not older than it may be."""
        start_ns = time.perf_counter_ns()
        if anew or self._kept is None or start_ns >= self._kept.kept_until_ns:
            counted = self._count()
            end_ns = time.perf_counter_ns()
            each_bytes = HANDSHAKE_BYTES_MAX if counted.has_libraries else HANDSHAKE_OWN_BYTES_MAX
            self._kept = replace(
                counted,
                handshake_bytes_max=self._handshakes() * each_bytes,
                kept_until_ns=end_ns + REST_PER_COST * (end_ns - start_ns),
            )
        return self._kept

    def release(self) -> None:
        """Has the C library give back what it keeps for later. Python's pools are given back by themselves
        when all that is in one has gone."""
        self.heap.release_all()
        self._kept = None


def _counter() -> Callable[[], Allocated]:
    """How to count here."""
    if begin_tally():
        return lambda: Allocated(sys.getallocatedblocks(), tallied_bytes(), has_libraries=False)
    try:
        ask = ctypes.CDLL(None).mallinfo2
    except (AttributeError, OSError):
        return resident
    ask.restype = _MallInfo

    def count() -> Allocated:
        told = ask()
        return Allocated(sys.getallocatedblocks(), int(told.uordblks) + int(told.hblkhd))

    return count


def resident() -> Allocated:
    """For a C library that keeps its figures to itself: all that is resident. It grows as what is allocated
    does but does not shrink with it, so eviction may take more than it must."""
    return Allocated(0, resident_bytes())


def resident_bytes() -> int:
    """The resident set size; its peak if /proc cannot be read, because INFO must answer regardless."""
    try:
        return int(read_file("/proc/self/statm").split()[1]) * os.sysconf("SC_PAGE_SIZE")
    except OSError:
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024
