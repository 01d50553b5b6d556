# cython: boundscheck=False, wraparound=False
"""The twin of checksum.py, which says what this function does."""

from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer

cdef unsigned long long[8][256] CRC  # of a byte, and of one with 1 to 7 zeros behind it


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
    cdef Py_ssize_t place = 0
    cdef unsigned long long before
    cdef int within
    cdef const unsigned char* at
    PyObject_GetBuffer(data, &view, PyBUF_SIMPLE)
    at = <const unsigned char*>view.buf
    while view.len - place >= 8:  # eight look-ups that need not wait for each other
        before, so_far = so_far, 0
        for within in range(8):
            so_far ^= CRC[7 - within][(before >> 8 * within ^ at[place + within]) & 0xFF]
        place += 8
    while place < view.len:
        so_far = so_far >> 8 ^ CRC[0][(so_far ^ at[place]) & 0xFF]
        place += 1
    PyBuffer_Release(&view)
    return so_far
