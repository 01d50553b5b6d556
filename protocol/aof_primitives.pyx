# cython: boundscheck=False, wraparound=False
"""Cython version of aof_primitives.py."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING
from libc.string cimport memcmp, memcpy

from starling.protocol.resp.primitives cimport HEADER_BYTES_MAX, digits, extend

from zlib import crc32

cdef extern from "Python.h":
    ctypedef struct PyVarObject
    void Py_SET_SIZE(PyVarObject* array, Py_ssize_t size)

cdef enum:
    SHORT_BYTES = 512  # Beyond this, zlib's speed pays for the call.
    KEPT_BYTES_MAX = 4096

cdef unsigned int[4][256] CRC  # CRC[n] is for a byte that n more follow ("slicing by four").
cdef const char* HEX = b"0123456789abcdef"


cdef void fill() noexcept:
    cdef unsigned int rest, value, table, _
    for value in range(256):
        rest = value
        for table in range(4):
            for _ in range(8):
                rest = rest >> 1 ^ (0xEDB88320U if rest & 1 else 0)
            CRC[table][value] = rest


fill()


cdef unsigned int short_crc(const char* start, const char* end, unsigned int crc) noexcept:
    cdef const unsigned char* at = <const unsigned char*>start
    crc = ~crc
    while end - <const char*>at >= 4:
        crc ^= at[0] | at[1] << 8 | at[2] << 16 | <unsigned int>at[3] << 24
        crc = CRC[3][crc & 0xFF] ^ CRC[2][crc >> 8 & 0xFF] ^ CRC[1][crc >> 16 & 0xFF] ^ CRC[0][crc >> 24]
        at += 4
    while <const char*>at < end:
        crc = crc >> 8 ^ CRC[0][(crc ^ at[0]) & 0xFF]
        at += 1
    return ~crc


cdef inline char* put(char* at, const char* data, Py_ssize_t size) noexcept:
    if size == 1:
        at[0] = data[0]
    elif size:
        memcpy(at, data, size)
    return at + size


cpdef bint has_at(bytearray data, bytes piece, long long at) noexcept:
    if at < 0 or len(data) - at < len(piece):
        return False
    return memcmp(PyByteArray_AS_STRING(data) + at, PyBytes_AS_STRING(piece), len(piece)) == 0


cpdef clear(bytearray out):
    if len(out) > KEPT_BYTES_MAX:
        out.clear()
    elif len(out):
        PyByteArray_AS_STRING(out)[0] = 0
        Py_SET_SIZE(<PyVarObject*>out, 0)


cpdef add_number(bytearray out, bytes before, long long number, bytes after):
    cdef char[HEADER_BYTES_MAX] text
    cdef char* start = digits(text + HEADER_BYTES_MAX, number)
    cdef Py_ssize_t size = text + HEADER_BYTES_MAX - start
    cdef char* at = extend(out, len(before) + size + len(after))
    at = put(at, PyBytes_AS_STRING(before), len(before))
    put(put(at, start, size), PyBytes_AS_STRING(after), len(after))


cpdef long long crc_from(bytearray data, Py_ssize_t start, long long crc) except -1:
    cdef const char* text = PyByteArray_AS_STRING(data)
    if start < 0 or len(data) - start > SHORT_BYTES:
        return crc32(memoryview(data)[start:] if start else data, crc)
    return short_crc(text + start, text + len(data), <unsigned int>crc)


cpdef long long add_trailer(bytearray out, bytearray fields, bytearray delta, long long crc) except -1:
    cdef char* start = extend(out, len(fields) + len(delta) + 11)
    cdef char* at = put(start, PyByteArray_AS_STRING(fields), len(fields))
    cdef int index
    at = put(put(at, PyByteArray_AS_STRING(delta), len(delta)), b" ", 1)
    crc = short_crc(start, at, <unsigned int>crc)
    for index in range(8):
        at[index] = HEX[crc >> (28 - 4 * index) & 15]
    return short_crc(at, put(at + 8, b"\r\n", 2), <unsigned int>crc)
