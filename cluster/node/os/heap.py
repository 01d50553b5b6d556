"""The C library's heap, where all lies that is larger than 512 bytes: when its free memory goes back to the
system.

By itself glibc gives back the free end of its heap in one go, and nothing before that end. After a flush that
holds up all clients for 130 ms a gigabyte. And it keeps only a few hundred kilobytes, so that the replies of
each turn are made in new pages: a GET of 10,000 bytes among sixteen takes 14 us and not 5. So it is told to
keep everything, and we give back a block at a time.

Source: mallopt(3), madvise(2)
"""

from __future__ import annotations

import ctypes
from contextlib import suppress
from mmap import MADV_DONTNEED, PAGESIZE

BLOCK_BYTES = 16 << 20
"""So much is kept for later, and so much given back at a time, which takes 2 ms."""
_SEPARATE_BYTES = 1 << 20
"""The heap does not grow for what is larger: that gets memory of its own."""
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
        self._next = 1

    def release_some(self) -> None:
        """Gives back the pages of one free block, each in its turn but the first. Free blocks are found by
        allocating them: so nobody else can be using what we discard."""
        within = range(self._start - BLOCK_BYTES, _LIBC.sbrk(0) - BLOCK_BYTES)
        if len(within) < 2 * BLOCK_BYTES:
            return
        blocks = [_LIBC.malloc(BLOCK_BYTES)]
        while blocks[-1] in within and len(blocks) <= self._next:
            blocks.append(_LIBC.malloc(BLOCK_BYTES))
        if blocks[-1] and blocks[-1] in within:
            first_page = blocks[-1] + -blocks[-1] % PAGESIZE
            _LIBC.madvise(first_page, BLOCK_BYTES - PAGESIZE, MADV_DONTNEED)
            self._next += 1
        else:
            self._next = 1
        for block in blocks:
            _LIBC.free(block)

    def release_all(self) -> None:
        """Gives back all that is free, however long that takes."""
        with suppress(AttributeError):
            _LIBC.malloc_trim(0)
