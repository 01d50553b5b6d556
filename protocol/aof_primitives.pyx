# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of aof_primitives.py."""

from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.string cimport memcmp, memcpy

from starling.protocol.resp.primitives cimport HEADER_BYTES_MAX, digits, extend

from zlib import crc32

cdef extern from "Python.h":
    ctypedef struct PyVarObject
    void Py_SET_SIZE(PyVarObject* array, Py_ssize_t size)

cdef extern from *:
    """
    #if defined(__x86_64__) && defined(__GNUC__)
    #include <cpuid.h>
    #include <wmmintrin.h>

    static int has_clmul(void) {
        unsigned a, b, c, d;
        return __get_cpuid(1, &a, &b, &c, &d) && c & bit_PCLMUL;
    }

    /* Returns the CRC of the low eight bytes by Barrett reduction. All constants are bit-reflected. */
    __attribute__((target("pclmul"))) static inline __m128i reduced(__m128i word) {
        const __m128i polynomial_and_inverse = _mm_set_epi64x(0x1DB710641, 0xB4E5B025F7011641);
        word = _mm_clmulepi64_si128(word, polynomial_and_inverse, 0x00);
        return _mm_srli_si128(_mm_clmulepi64_si128(word, polynomial_and_inverse, 0x10), 8);
    }

    /* CRC-32 of at least eight bytes. Carry-less multiplication needs no table in the CPU's cache. */
    __attribute__((target("pclmul")))
    static unsigned clmul_crc(const char *at, const char *end, unsigned crc) {
        __m128i sum = _mm_cvtsi32_si128(~crc);
        if (end - at >= 16) {
            const __m128i by_16_bytes = _mm_set_epi64x(0x0CCAA009E, 0x1751997D0); /* x^96 and x^160 */
            sum ^= _mm_loadu_si128((const __m128i *)at);
            for (at += 16; at <= end - 16; at += 16)
                sum = _mm_clmulepi64_si128(sum, by_16_bytes, 0x00) ^ _mm_loadu_si128((const __m128i *)at)
                    ^ _mm_clmulepi64_si128(sum, by_16_bytes, 0x11);
            sum = reduced(reduced(sum) ^ _mm_srli_si128(sum, 8));
        }
        if (end - at >= 8) {
            sum = reduced(sum ^ _mm_loadl_epi64((const __m128i *)at));
            at += 8;
        }
        if (at < end) {
            int bits = 8 * (end - at);
            __m128i rest = _mm_srli_epi64(_mm_loadl_epi64((const __m128i *)(end - 8)), 64 - bits);
            sum = reduced(_mm_slli_epi64(sum ^ rest, 64 - bits)) ^ _mm_srli_epi64(sum, bits);
        }
        return ~_mm_cvtsi128_si32(sum);
    }
    #else
    #define has_clmul() 0
    #define clmul_crc(at, end, crc) 0
    #endif
    """
    bint has_clmul()
    unsigned int clmul_crc(const char* at, const char* end, unsigned int crc)

cdef enum:
    SHORT_BYTES = 512  # Beyond this, zlib beats the tables despite the cost of the call.
    KEPT_BYTES_MAX = 4096

cdef unsigned int[4][256] CRC  # CRC[n] is for a byte that n more follow ("slicing by four").
cdef bint HAS_CLMUL = has_clmul()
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


cdef unsigned int table_crc(const char* start, const char* end, unsigned int crc) noexcept:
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


cdef inline unsigned int crc_of(const char* start, const char* end, unsigned int crc) noexcept:
    return clmul_crc(start, end, crc) if HAS_CLMUL and end - start >= 8 else table_crc(start, end, crc)


cdef inline char* put(char* at, const char* data, Py_ssize_t size) noexcept:
    if size == 1:
        at[0] = data[0]
    elif size:
        memcpy(at, data, size)
    return at + size


cpdef bint has_at(bytearray data, bytes piece, long long at) noexcept:
    cdef Py_ssize_t size = PyBytes_GET_SIZE(piece)
    if at < 0 or PyByteArray_GET_SIZE(data) - at < size:
        return False
    return memcmp(PyByteArray_AS_STRING(data) + at, PyBytes_AS_STRING(piece), size) == 0


cpdef int clear(bytearray out) except -1:
    if len(out) > KEPT_BYTES_MAX:
        out.clear()
    elif len(out):
        PyByteArray_AS_STRING(out)[0] = 0
        Py_SET_SIZE(<PyVarObject*>out, 0)


cpdef int add_number(bytearray out, bytes before, long long number, bytes after) except -1:
    cdef char[HEADER_BYTES_MAX] text
    cdef char* start = digits(text + HEADER_BYTES_MAX, number)
    cdef Py_ssize_t size = text + HEADER_BYTES_MAX - start
    cdef char* at = extend(out, len(before) + size + len(after))
    at = put(at, PyBytes_AS_STRING(before), len(before))
    put(put(at, start, size), PyBytes_AS_STRING(after), len(after))


cpdef int add_instruction(bytearray delta, int kind, long long count) except -1:
    cdef Py_ssize_t size = 2
    cdef unsigned long long limit = 10
    while limit <= <unsigned long long>count:
        limit *= 10
        size += 1
    digits(extend(delta, size) + size, count)[-1] = kind


cpdef long long crc_from(bytearray data, Py_ssize_t start, long long crc) except -1:
    cdef const char* text = PyByteArray_AS_STRING(data)
    if start < 0 or (len(data) - start > SHORT_BYTES and not HAS_CLMUL):
        return crc32(memoryview(data)[start:] if start else data, crc)
    return crc_of(text + start, text + len(data), <unsigned int>crc)


cpdef long long add_trailer(bytearray out, bytearray fields, bytearray delta, long long crc) except -1:
    cdef char* start = extend(out, len(fields) + len(delta) + 11)
    cdef char* at = put(start, PyByteArray_AS_STRING(fields), len(fields))
    cdef int index
    at = put(put(at, PyByteArray_AS_STRING(delta), len(delta)), b" ", 1)
    crc = crc_of(start, at, <unsigned int>crc)
    for index in range(8):
        at[index] = HEX[crc >> (28 - 4 * index) & 15]
    return crc_of(at, put(at + 8, b"\r\n", 2), <unsigned int>crc)


cpdef long long add_short_trailer(bytearray out, Py_ssize_t start, bytearray delta, long long crc) except -1:
    if not HAS_CLMUL:
        crc, start = crc_from(out, start, crc), len(out)
    cdef char* at = put(put(extend(out, len(delta) + 9), b"#", 1), PyByteArray_AS_STRING(delta), len(delta))
    crc = crc_of(PyByteArray_AS_STRING(out) + start, at, <unsigned int>crc)
    at[0], at[1], at[2] = c"?" + (crc >> 30), c"?" + (crc >> 24 & 63), c"?" + (crc >> 18 & 63)
    at[3], at[4], at[5] = c"?" + (crc >> 12 & 63), c"?" + (crc >> 6 & 63), c"?" + (crc & 63)
    return crc_of(at, put(at + 6, b"\r\n", 2), <unsigned int>crc)
