"""What this process's two allocators have handed out: Python's count of small objects, and the C library's
bytes.

Counting walks all pools and all free chunks, so it takes longer the more there are: 10 ms at a million
keys, several times that where memory is fragmented. A count is kept until it is so old that the next one
costs no more than 5% of the time.
"""

from __future__ import annotations

import ctypes
import os
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from starling.cluster.server.gauge import Allocated

REST_PER_COST = 20
"""A count is kept for so many times what it took."""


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


_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3
"""From malloc.h."""
_KEPT_BYTES, _SEPARATE_BYTES = 16 << 20, 1 << 20
"""The C library keeps so much for later before it gives any back to the system, and gets what is larger
than the second apart from the rest. By itself it keeps a few hundred kilobytes, so that the replies of each
turn are made in new pages: a GET of 10,000 bytes among sixteen took 14 us, and takes 5."""


class OsMemory:
    """Counts, when it may."""

    def __init__(self, strangers_bytes_max: Callable[[], int] = lambda: 0) -> None:
        self._strangers_bytes_max = strangers_bytes_max
        with suppress(AttributeError, OSError):
            library = ctypes.CDLL(None)
            library.mallopt(_M_TRIM_THRESHOLD, _KEPT_BYTES)
            library.mallopt(_M_MMAP_THRESHOLD, _SEPARATE_BYTES)
        self._count = _counter()
        self._kept: Allocated | None = None

    def allocated(self, *, anew: bool = False) -> Allocated:
        """A count that is new, or not older than it may be."""
        start_ns = time.perf_counter_ns()
        if anew or self._kept is None or start_ns >= self._kept.kept_until_ns:
            counted = self._count()
            end_ns = time.perf_counter_ns()
            self._kept = replace(
                counted,
                strangers_bytes_max=self._strangers_bytes_max(),
                kept_until_ns=end_ns + REST_PER_COST * (end_ns - start_ns),
            )
        return self._kept

    def release(self) -> None:
        """Has the C library give back what it keeps for later. Python's pools are given back by themselves
        when all that is in one has gone."""
        with suppress(AttributeError, OSError):
            ctypes.CDLL(None).malloc_trim(0)
        self._kept = None


def _counter() -> Callable[[], Allocated]:
    """How to count here."""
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
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return Allocated(0, pages * os.sysconf("SC_PAGE_SIZE"))
