"""Controls when glibc returns free heap memory to the system. The heap holds all objects over 512 bytes.

By default, glibc releases only the free end of the heap, all at once. After a flush, that blocks all clients
for 130 ms per gigabyte. It also retains only a few hundred kilobytes, so each loop iteration builds its
replies in fresh pages: a GET of 10,000 bytes at pipeline depth 16 takes 14 us instead of 5. This module
therefore disables glibc's trimming and releases memory in small steps.

Source: mallopt(3), madvise(2)
"""

from __future__ import annotations

import ctypes
from collections.abc import Iterator
from itertools import islice
from mmap import MADV_DONTNEED, PAGESIZE

from starling.cluster.node.os.system import c_function

STEP_BYTES = 16 << 20
"""How much free heap memory is kept for reuse, and also how much of the rest is returned to the operating
system at a time. Returning this much takes 2 ms.
"""
_MMAP_THRESHOLD_BYTES = 1 << 20
"""The mmap threshold: a larger allocation gets its own mapping instead of growing the heap."""
_BLOCKS_MAX = 2000
"""The most free heap blocks that one release_some() call examines. Finding one takes a microsecond or two."""
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _NEVER = -1, -3, -1
"""mallopt() parameter numbers from malloc.h, and the value that disables heap trimming."""

_mallopt, _trim, _sbrk, _malloc, _free, _madvise = _FUNCTIONS = [
    c_function(name) for name in ("mallopt", "malloc_trim", "sbrk", "malloc", "free", "madvise")
]
IS_GLIBC = None not in _FUNCTIONS
if IS_GLIBC:
    _sbrk.restype = _malloc.restype = ctypes.c_size_t
    _sbrk.argtypes = _malloc.argtypes = _free.argtypes = (ctypes.c_size_t,)
    _madvise.argtypes = (ctypes.c_size_t, ctypes.c_size_t, ctypes.c_int)


def retain_free_memory(size_bytes: int) -> None:
    """For a process without a Heap that frees and allocates this much again and again."""
    if IS_GLIBC:
        _mallopt(_M_TRIM_THRESHOLD, size_bytes)
        _mallopt(_M_MMAP_THRESHOLD, size_bytes // 4)


class Heap:
    """Returns glibc's free heap memory to the system in small steps. Other allocators are left alone."""

    def __init__(self) -> None:
        if IS_GLIBC:
            _mallopt(_M_TRIM_THRESHOLD, _NEVER)
            _mallopt(_M_MMAP_THRESHOLD, _MMAP_THRESHOLD_BYTES)
        self._start = _sbrk(0) if IS_GLIBC else 0
        self._passed_bytes = STEP_BYTES
        """How many bytes of free blocks the next release_some() call skips, because they are kept for reuse
        or were already returned to the operating system by the preceding calls.
        """

    @property
    def is_releasing(self) -> bool:
        """Whether the last release_some() call has left free blocks for the next one."""
        return self._passed_bytes > STEP_BYTES

    def release_some(self) -> None:
        """Releases the next STEP_BYTES of free memory. Repeated calls cycle through all free blocks."""
        blocks, seen_bytes, until_bytes = [], 0, self._passed_bytes + STEP_BYTES
        for address, size in islice(self._take_free(), _BLOCKS_MAX):
            blocks.append(address)
            seen_bytes += size
            if seen_bytes > self._passed_bytes:
                _madvise(address + -address % PAGESIZE, size - PAGESIZE, MADV_DONTNEED)
            if seen_bytes >= until_bytes:
                break
        self._passed_bytes = seen_bytes if seen_bytes >= until_bytes else STEP_BYTES
        for address in blocks:
            _free(address)

    def _take_free(self) -> Iterator[tuple[int, int]]:
        """Finds free heap blocks by allocating them, and yields the address and size of each, largest first.

        While a block is allocated here, no other code uses it, so its pages can safely be returned to the
        operating system. The caller must free the blocks.
        """
        end = _sbrk(0) if IS_GLIBC else 0
        if end - self._start < 2 * STEP_BYTES:
            return
        for size in (STEP_BYTES, STEP_BYTES // 4, _MMAP_THRESHOLD_BYTES):
            while (address := _malloc(size)) and self._start - STEP_BYTES < address <= end - size:
                yield address, size
            _free(address)

    def release_all(self) -> None:
        """Releases all free memory, however long that takes."""
        if IS_GLIBC:
            _trim(0)
