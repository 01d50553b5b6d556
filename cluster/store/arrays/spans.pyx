"""Cython version of spans.py. It trusts its arguments."""

from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.string cimport memcmp, memcpy, memmove

from starling.protocol.resp.primitives cimport digits

cdef extern from "Python.h":
    int PyByteArray_Resize(object data, Py_ssize_t size) except -1

cdef extern from "<string.h>":
    void* memmem(const void* text, size_t text_bytes, const void* part, size_t part_bytes)

cdef enum:
    DIRECT_POSITIONS_MAX = 32  # memmem() takes longer to prepare a search than to try so many


cpdef int shift(bytearray data, Py_ssize_t at, Py_ssize_t distance) except -1:
    cdef Py_ssize_t size = PyByteArray_GET_SIZE(data)
    if distance > 0:
        PyByteArray_Resize(data, size + distance)
    memmove(PyByteArray_AS_STRING(data) + at + distance, PyByteArray_AS_STRING(data) + at, size - at)
    return PyByteArray_Resize(data, size + distance) if distance < 0 else 0


cpdef int overwrite(bytearray data, Py_ssize_t at, bytes text) except -1:
    memcpy(PyByteArray_AS_STRING(data) + at, PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))
    return 0


cpdef bint contains(bytearray data, Py_ssize_t start, Py_ssize_t end, bytes text) noexcept:
    cdef const char* span = PyByteArray_AS_STRING(data) + start
    cdef const char* wanted = PyBytes_AS_STRING(text)
    cdef Py_ssize_t size = PyBytes_GET_SIZE(text), at
    if not size or end - start - size > DIRECT_POSITIONS_MAX:
        return memmem(span, end - start, wanted, size) != NULL
    for at in range(end - start - size + 1):
        if span[at] == wanted[0] and not memcmp(span + at, wanted, size):
            return True
    return False


cpdef bytes span_text(bytearray data, Py_ssize_t start, Py_ssize_t end):
    return PyBytes_FromStringAndSize(PyByteArray_AS_STRING(data) + start, end - start)


cpdef bytes lowercase(bytearray data, Py_ssize_t start, Py_ssize_t end):
    cdef bytes result = PyBytes_FromStringAndSize(NULL, end - start)
    cdef char* lowered = PyBytes_AS_STRING(result)
    cdef const char* span = PyByteArray_AS_STRING(data) + start
    cdef Py_ssize_t at
    for at in range(end - start):
        lowered[at] = span[at] | (32 if c"A" <= span[at] <= c"Z" else 0)
    return result


cpdef int reply_span(ReplyBuilder out, bytearray data, Py_ssize_t start, Py_ssize_t end) except -1:
    return out.bulk_at(PyByteArray_AS_STRING(data) + start, end - start)


cpdef bytes integer_text(long long value):
    cdef char[24] text
    cdef char* start = digits(text + sizeof(text), value)
    return PyBytes_FromStringAndSize(start, text + sizeof(text) - start)
