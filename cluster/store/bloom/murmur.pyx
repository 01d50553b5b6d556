"""Cython version of murmur.py. The supported processors are little-endian."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.string cimport memcpy


cpdef tuple early_hashes(bytes item):
    cdef uint32_t first = murmur2(item, 0x9747B28CU)
    return first, murmur2(item, first)


cpdef uint32_t murmur2(bytes data, uint32_t seed) noexcept:
    cdef const unsigned char* text = <const unsigned char*>PyBytes_AS_STRING(data)
    cdef Py_ssize_t left = PyBytes_GET_SIZE(data)
    cdef uint32_t block, multiplier = 0x5BD1E995, hashed = seed ^ <uint32_t>left
    while left >= 4:
        memcpy(&block, text, 4)
        block *= multiplier
        hashed = hashed * multiplier ^ (block ^ block >> 24) * multiplier
        text += 4
        left -= 4
    if left:
        while left:
            left -= 1
            hashed ^= <uint32_t>text[left] << 8 * left
        hashed *= multiplier
    hashed = (hashed ^ hashed >> 13) * multiplier
    return hashed ^ hashed >> 15
