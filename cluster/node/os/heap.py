"""The C library's heap, where all lies that is larger than 512 bytes: when its free memory goes back to the
system.

By itself glibc gives back the free end of its heap in one go, and nothing before that end. After a flush that
holds up all clients for 130 ms a gigabyte. And it keeps only a few hundred kilobytes, so that the replies of
each turn are made in new pages: a GET of 10,000 bytes among sixteen takes 14 us and not 5. So it is told to
keep everything, and we give back a little at a time.

Source: mallopt(3), madvise(2)
"""

from __future__ import annotations

import ctypes
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from mmap import MADV_DONTNEED, PAGESIZE

STEP_BYTES = 16 << 20
"""So much is kept for later, and so much given back at a time, which takes 2 ms."""
_SEPARATE_BYTES = 1 << 20
"""The heap does not grow for what is larger: that gets memory of its own."""
_BLOCKS_MAX = 2000
"""To find a free block takes a microsecond or two."""
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _NEVER = -1, -3, -1
"""From malloc.h."""

_LIBC = ctypes.CDLL(None)
_LIBC.sbrk.restype = _LIBC.malloc.restype = ctypes.c_size_t
_LIBC.sbrk.argtypes = _LIBC.malloc.argtypes = _LIBC.free.argtypes = (ctypes.c_size_t,)
_LIBC.madvise.argtypes = (ctypes.c_size_t, ctypes.c_size_t, ctypes.c_int)


class Heap:
    """Of this process. Under another allocator it does not grow, and there is nothing to do."""

    def __init__(self) -> None:
        with suppress(AttributeError):
            _LIBC.mallopt(_M_TRIM_THRESHOLD, _NEVER)
            _LIBC.mallopt(_M_MMAP_THRESHOLD, _SEPARATE_BYTES)
        self._start = _LIBC.sbrk(0)
        self._passed_bytes = STEP_BYTES
        """Of all that is free, what is kept or has been given back in this round."""

    def release_some(self) -> None:
        """Gives back the next pages of all that is free, round and round."""
        blocks, seen_bytes, until_bytes = [], 0, self._passed_bytes + STEP_BYTES
        for address, size in islice(self._take_free(), _BLOCKS_MAX):
            blocks.append(address)
            seen_bytes += size
            if seen_bytes > self._passed_bytes:
                _LIBC.madvise(address + -address % PAGESIZE, size - PAGESIZE, MADV_DONTNEED)
            if seen_bytes >= until_bytes:
                break
        self._passed_bytes = seen_bytes if seen_bytes >= until_bytes else STEP_BYTES
        for address in blocks:
            _LIBC.free(address)

    def _take_free(self) -> Iterator[tuple[int, int]]:
        """Addresses and sizes of free blocks, the larger ones first. They are found by allocating them, so
        nobody else can be using what we discard; the caller frees them."""
        end = _LIBC.sbrk(0)
        if end - self._start < 2 * STEP_BYTES:
            return
        for size in (STEP_BYTES, STEP_BYTES // 4, _SEPARATE_BYTES):
            while (address := _LIBC.malloc(size)) and self._start - STEP_BYTES < address <= end - size:
                yield address, size
            _LIBC.free(address)

    def release_all(self) -> None:
        """Gives back all that is free, however long that takes."""
        with suppress(AttributeError):
            _LIBC.malloc_trim(0)
