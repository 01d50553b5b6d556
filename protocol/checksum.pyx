# cython: boundscheck=False, wraparound=False
"""Cython version of checksum.py."""

from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer

cdef unsigned long long[8][256] CRC  # slicing-by-8: CRC[n][b] is the CRC of byte b followed by n zero bytes


cdef void fill() noexcept:
    cdef unsigned long long rest
    cdef int value, zeros, _
    for value in range(256):
        rest = value
        for zeros in range(8):
            for _ in range(8):
                rest = rest >> 1 ^ (0x95AC9329AC4BC9B5ULL if rest & 1 else 0)
            CRC[zeros][value] = rest


fill()


def crc64(data, unsigned long long so_far=0):
    cdef Py_buffer view
    cdef Py_ssize_t offset = 0
    cdef unsigned long long before
    cdef int within
    cdef const unsigned char* at
    PyObject_GetBuffer(data, &view, PyBUF_SIMPLE)
    at = <const unsigned char*>view.buf
    while view.len - offset >= 8:  # the eight lookups are independent, so the CPU overlaps them
        before, so_far = so_far, 0
        for within in range(8):
            so_far ^= CRC[7 - within][(before >> 8 * within ^ at[offset + within]) & 0xFF]
        offset += 8
    while offset < view.len:
        so_far = so_far >> 8 ^ CRC[0][(so_far ^ at[offset]) & 0xFF]
        offset += 1
    PyBuffer_Release(&view)
    return so_far
