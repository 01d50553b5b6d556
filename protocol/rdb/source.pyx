# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of source.py."""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcpy

from starling.protocol.checksum cimport checksum_of
from starling.protocol.lzf cimport decompress_from
from starling.protocol.resp.primitives cimport digits

from starling.protocol.lzf import CorruptLzf
from starling.protocol.rdb.errors import BadFooter, CorruptPayload, UnexpectedEnd
from starling.protocol.rdb.versions import REDIS_7_0, is_known, may_omit_checksum

cdef enum:
    ENCODED_INT8 = 0xC0
    ENCODED_LZF = 0xC3
    FOOTER_BYTES = 10

cdef int DEFAULT_VERSION = REDIS_7_0


cdef inline unsigned long long little_endian(const unsigned char* at, int width) noexcept:
    cdef unsigned long long value = 0
    cdef int index
    for index in range(width):
        value |= <unsigned long long>at[index] << 8 * index
    return value


cdef unsigned long long long_length(Source source, int first) except? 0xFFFFFFFF:
    """Reads the rest of a multi-byte length, given its first byte (64 or more)."""
    cdef unsigned long long size = 0
    cdef int width = 4 if first == 0x80 else 8, index
    cdef const unsigned char* at
    if first < 0x80:
        return (first & 0x3F) << 8 | source.byte()
    if first > 0x81:
        raise CorruptPayload(f"unknown length encoding {first}")
    at = source.advance(width)
    for index in range(width):
        size = size << 8 | at[index]
    return size


@cython.final
@cython.no_gc
cdef class Source:
    def __init__(self, bytes data not None, Py_ssize_t position, Py_ssize_t end, int version=DEFAULT_VERSION):
        self.data, self.position, self.end, self.version = data, position, end, version

    cdef const unsigned char* advance(self, unsigned long long size) except NULL:
        cdef Py_ssize_t start = self.position, end = min(self.end, len(self.data))
        if not 0 <= start <= end or size > <unsigned long long>(end - start):
            raise UnexpectedEnd
        self.position += size
        return <const unsigned char*>PyBytes_AS_STRING(self.data) + start

    cpdef bytes take(self, unsigned long long size):
        return PyBytes_FromStringAndSize(<const char*>self.advance(size), size)

    cpdef int byte(self) except -1:
        return self.advance(1)[0]

    cpdef unsigned long long length(self) except? 0xFFFFFFFF:
        cdef int first = self.byte()
        if first < 0x40:
            return first
        if first >= ENCODED_INT8:
            raise CorruptPayload("a string where a length should be")
        return long_length(self, first)

    cpdef Py_ssize_t count(self, Py_ssize_t each_bytes) except -1:
        cdef unsigned long long count = self.length()
        if count > <unsigned long long>((self.end - self.position) // max(1, each_bytes)):
            raise UnexpectedEnd
        return count

    cdef Py_ssize_t chars(self, const char** text) except -1:
        cdef int first = self.byte(), unused_bits
        cdef unsigned long long size, packed
        cdef const unsigned char* at
        if first < ENCODED_INT8:
            size = first if first < 0x40 else long_length(self, first)
            text[0] = <const char*>self.advance(size)
            return size
        if first > ENCODED_LZF:
            raise CorruptPayload(f"unknown string encoding {first & 0x3F}")
        if first < ENCODED_LZF:
            size = 1 << (first - ENCODED_INT8)
            unused_bits = 64 - 8 * size
            packed = little_endian(self.advance(size), size) << unused_bits
            text[0] = digits(self._digits + sizeof(self._digits), <long long>packed >> unused_bits)
            return self._digits + sizeof(self._digits) - text[0]
        packed = self.length()
        size = self.length()
        at = self.advance(packed)
        try:
            self._decompressed = decompress_from(at, packed, size)
        except CorruptLzf as corruption:
            raise CorruptPayload(str(corruption)) from None
        text[0] = PyBytes_AS_STRING(self._decompressed)
        return size

    cpdef bytes string(self):
        cdef const char* text
        cdef Py_ssize_t size
        cdef bytes found
        self._decompressed = None
        size = self.chars(&text)
        if self._decompressed is None:
            return PyBytes_FromStringAndSize(text, size)
        found, self._decompressed = self._decompressed, None
        return found

    cpdef list strings(self, unsigned long long count):
        cdef unsigned long long _
        return [self.string() for _ in range(count)]

    cpdef int skip_string(self) except -1:
        cdef int first = self.byte()
        cdef unsigned long long size
        if first < ENCODED_INT8:
            size = first if first < 0x40 else long_length(self, first)
        elif first == ENCODED_LZF:
            size = self.length()
            self.length()
        elif first < ENCODED_LZF:
            size = 1 << (first - ENCODED_INT8)
        else:
            raise CorruptPayload(f"unknown string encoding {first & 0x3F}")
        self.advance(size)
        return 0

    cpdef double double(self) except? -1:
        cdef long long bits = self.int64()
        cdef double value
        memcpy(&value, &bits, 8)
        return value

    cpdef long long int64(self) except? -1:
        return <long long>little_endian(self.advance(8), 8)


cpdef Source open_payload(bytes payload, bint checksum=True, bint relaxed=False):
    cdef unsigned long long stored
    cdef Py_ssize_t body = len(payload) - FOOTER_BYTES
    cdef const unsigned char* data = <const unsigned char*>PyBytes_AS_STRING(payload)
    cdef Source source = Source.__new__(Source)
    if body < 0:
        raise BadFooter("payload cut short")
    source.data, source.end, source.version = payload, body, little_endian(data + body, 2)
    if source.version != DEFAULT_VERSION and not relaxed and not is_known(source.version):
        raise BadFooter("payload of a later version")
    stored = little_endian(data + body + 2, 8)
    if stored == 0 and may_omit_checksum(source.version):
        return source
    if checksum and checksum_of(data, body + 2, 0) != stored:
        raise BadFooter("payload with a wrong checksum")
    return source
