"""Cython version of cells.py. The supported processors are little-endian."""

from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE
from libc.stdint cimport UINT32_MAX
from libc.string cimport memset

from starling.cluster.store.values.signals import handle_signals

cdef extern from *:
    ctypedef long long int128 "__int128"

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


cpdef Py_ssize_t last_pair(bytearray cells, uint32_t first, Py_ssize_t end) except -2:
    if end <= 0:
        return -1
    cdef const uint32_t* start = address(cells, 2 * end - 1) - (2 * end - 1)
    end -= 1
    while end >= 0 and start[2 * end] != first:
        end -= 1
    return end


cpdef bint set_to_sum(bytearray target, list sources, list weights) except -1:
    """The first pass only checks the sums, so that a large target needs no copy."""
    cdef int128[BLOCK] sums
    cdef Py_ssize_t start, size, at, count = len(target) >> 2
    cdef uint32_t* cells
    cdef int writes
    for writes in range(2):
        for start in range(0, count, BLOCK):
            size = min(count - start, <Py_ssize_t>BLOCK)
            if not writes or count > BLOCK:
                add_up(sums, sources, weights, start, size)
            cells = address(target, start)
            for at in range(size):
                if writes:
                    cells[at] = <uint32_t>sums[at]
                elif sums[at] >> 32:
                    return False
            if start & 0xFFFF == 0x10000 - BLOCK:
                handle_signals()
    return True


cdef int add_up(int128* sums, list sources, list weights, Py_ssize_t start, Py_ssize_t size) except -1:
    cdef const uint32_t* cells
    cdef long long weight
    cdef Py_ssize_t number, at
    memset(sums, 0, size * sizeof(int128))
    for number in range(len(sources)):
        cells, weight = address(sources[number], start + size - 1) - (size - 1), weights[number]
        for at in range(size):
            sums[at] += <int128>weight * <long long>cells[at]
        if number & 255 == 255:
            handle_signals()
    return 0
