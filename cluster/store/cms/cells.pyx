"""Cython version of cells.py. The supported processors are little-endian."""

from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE
from libc.stddef cimport wchar_t
from libc.stdint cimport UINT32_MAX
from libc.string cimport memset

from starling.cluster.store.values.signals import handle_signals

cdef extern from *:
    ctypedef long int128 "__int128"  # With `long long`, Cython could not tell the two kinds of Sum apart.

cdef extern from "<wchar.h>":  # On Linux and macOS, a wchar_t has 32 bits.
    const wchar_t* wmemchr(const wchar_t* start, wchar_t wanted, size_t count)

ctypedef fused Sum:
    long long
    int128

cdef enum:
    BLOCK = 1024


cdef inline uint32_t* address(bytearray cells, Py_ssize_t index) except NULL:
    if <size_t>index >= <size_t>PyByteArray_GET_SIZE(cells) >> 2:
        raise IndexError(index)
    return <uint32_t*>PyByteArray_AS_STRING(cells) + index


cpdef long long cell(bytearray cells, Py_ssize_t index) except -1:
    return address(cells, index)[0]


cpdef void set_cell(bytearray cells, Py_ssize_t index, uint32_t value) except *:
    address(cells, index)[0] = value


cpdef long long increase(bytearray cells, Py_ssize_t index, uint64_t amount) except -1:
    cdef uint32_t* found = address(cells, index)
    found[0] = min(found[0] + amount, <uint64_t>UINT32_MAX)
    return found[0]


cpdef Py_ssize_t find_pair(bytearray cells, uint32_t first, size_t start) except -2:
    cdef const wchar_t* base = <const wchar_t*>PyByteArray_AS_STRING(cells)
    cdef const wchar_t* found
    cdef size_t at = 2 * start, count = PyByteArray_GET_SIZE(cells) >> 3 << 1
    while at < count:
        found = wmemchr(base + at, <wchar_t>first, count - at)
        if found == NULL:
            break
        at = found - base + 1
        if at & 1:
            return at >> 1
    return -1


cpdef bint set_to_sum(bytearray target, list sources, list weights) except -1:
    cdef long long[BLOCK] narrow
    cdef int128[BLOCK] wide
    if sum(map(abs, weights)) >> 31:
        return sum_blocks(&wide[0], target, sources, weights)
    return sum_blocks(&narrow[0], target, sources, weights)


cdef int sum_blocks(Sum* sums, bytearray target, list sources, list weights) except -1:
    """The first pass only checks the sums, so that a large target needs no copy."""
    cdef Py_ssize_t start, size, at, count = len(target) >> 2
    cdef uint32_t* cells
    cdef Sum bits = 0
    cdef int writes
    for writes in range(2):
        for start in range(0, count, BLOCK):
            size = min(count - start, <Py_ssize_t>BLOCK)
            if not writes or count > BLOCK:
                add_up(sums, sources, weights, start, size)
            if writes:
                cells = address(target, start)
                for at in range(size):
                    cells[at] = <uint32_t>sums[at]
            else:
                for at in range(size):
                    bits |= sums[at]
                if bits >> 32:
                    return False
            if start & 0xFFFF == 0x10000 - BLOCK:
                handle_signals()
    return True


cdef int add_up(Sum* sums, list sources, list weights, Py_ssize_t start, Py_ssize_t size) except -1:
    cdef const uint32_t* cells
    cdef long long weight
    cdef Py_ssize_t number, at
    memset(sums, 0, size * sizeof(Sum))
    for number in range(len(sources)):
        cells, weight = address(sources[number], start + size - 1) - (size - 1), weights[number]
        for at in range(size):
            sums[at] += <Sum>weight * <long long>cells[at]
        if number & 255 == 255:
            handle_signals()
    return 0
