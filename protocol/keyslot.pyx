# cython: boundscheck=False, wraparound=False
"""Cython version of keyslot.py."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.string cimport memchr

SLOTS = 16384

cdef unsigned short[8][256] CRC  # slicing-by-8: CRC[n][b] is the CRC of byte b followed by n zero bytes

cdef enum:
    KEPT_BYTES_MAX = 1024

# A request's key is routed, looked up and often stored, so the last result is kept.
cdef bytes last_key = b""
cdef int last_slot = 0


cdef void fill() noexcept:
    cdef unsigned int value, rest, zeros, _
    for value in range(256):
        rest = value << 8
        for zeros in range(8):
            for _ in range(8):
                rest = rest << 1 ^ (0x1021 if rest & 0x8000 else 0)
            CRC[zeros][value] = rest & 0xFFFF


fill()


cdef inline (Py_ssize_t, Py_ssize_t) tag_bounds(bytes key) noexcept:
    cdef const char* at = PyBytes_AS_STRING(key)
    cdef Py_ssize_t size = PyBytes_GET_SIZE(key)
    cdef const char* start = <const char*>memchr(at, c"{", size)
    cdef const char* end
    if start != NULL:
        start += 1
        end = <const char*>memchr(start, c"}", size - (start - at))
        if end != NULL and end != start:
            return start - at, end - at
    return 0, size


cpdef bytes hash_tag(bytes key):
    cdef Py_ssize_t start, end
    start, end = tag_bounds(key)
    return key[start:end]


cdef inline unsigned int crc_of(const unsigned char* at, Py_ssize_t size) noexcept:
    cdef const unsigned char* end = at + size
    cdef unsigned int crc = 0
    if size & 1:
        crc = CRC[0][at[0]]
        at += 1
    if size & 2:
        crc = CRC[1][crc >> 8 ^ at[0]] ^ CRC[0][crc & 0xFF ^ at[1]]
        at += 2
    if size & 4:
        crc = CRC[3][crc >> 8 ^ at[0]] ^ CRC[2][crc & 0xFF ^ at[1]] ^ CRC[1][at[2]] ^ CRC[0][at[3]]
        at += 4
    while at < end:
        crc = CRC[7][crc >> 8 ^ at[0]] ^ CRC[6][crc & 0xFF ^ at[1]] ^ CRC[5][at[2]] ^ CRC[4][at[3]] \
            ^ CRC[3][at[4]] ^ CRC[2][at[5]] ^ CRC[1][at[6]] ^ CRC[0][at[7]]
        at += 8
    return crc


cdef int compute_slot(bytes key) noexcept:
    cdef const unsigned char* at = <const unsigned char*>PyBytes_AS_STRING(key)
    cdef Py_ssize_t start, end
    cdef int slot
    global last_key, last_slot
    start, end = tag_bounds(key)
    slot = crc_of(at + start, end - start) & 0x3FFF
    if PyBytes_GET_SIZE(key) <= KEPT_BYTES_MAX:
        last_key, last_slot = key, slot
    return slot


cpdef int key_slot(bytes key) except -1:
    return last_slot if key is last_key else compute_slot(key)
