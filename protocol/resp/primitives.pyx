# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of primitives.py."""

from cpython.bytearray cimport (
    PyByteArray_AS_STRING, PyByteArray_FromStringAndSize, PyByteArray_GET_SIZE, PyByteArray_Resize
)
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_GET_ITEM, PyList_GET_SIZE
from cpython.long cimport PyLong_AsLongLongAndOverflow
from libc.string cimport memcpy

from starling.protocol.resp.large_bulks import LARGE_BYTES

cdef Py_ssize_t large_bytes = LARGE_BYTES
# The last small buffer that was finished. It is used again once nothing else refers to it.
cdef bytearray finished = None

cdef extern from "Python.h":
    ctypedef struct PyByteArrayObject:
        Py_ssize_t ob_alloc, ob_exports
        char* ob_bytes
        char* ob_start
    void Py_SET_SIZE(PyByteArrayObject* array, Py_ssize_t size)
    Py_ssize_t Py_REFCNT(PyByteArrayObject* array)

cdef enum:
    SPARE_BYTES = 400
    DOUBLING_BYTES_MAX = 32768
    RESERVED_BYTES_MAX = 1 << 19


cpdef bytearray new_buffer(Py_ssize_t expected_bytes):
    global finished
    cdef Py_ssize_t size = SPARE_BYTES if expected_bytes < SPARE_BYTES else expected_bytes * 3 // 2
    cdef bytearray out
    if size == SPARE_BYTES and finished is not None and Py_REFCNT(<PyByteArrayObject*>finished) == 1:
        out = finished
        finished = None
    else:
        out = PyByteArray_FromStringAndSize(NULL, min(size, RESERVED_BYTES_MAX))
    Py_SET_SIZE(<PyByteArrayObject*>out, 0)
    PyByteArray_AS_STRING(out)[0] = 0
    return out


cpdef bytearray trimmed(bytearray out):
    global finished
    if SPARE_BYTES <= (<PyByteArrayObject*>out).ob_alloc < 2 * SPARE_BYTES:
        finished = out
    return out[:] if (<PyByteArrayObject*>out).ob_alloc > 3 * (len(out) + SPARE_BYTES) else out


cdef inline char* grown(bytearray out, Py_ssize_t size) except NULL:
    cdef PyByteArrayObject* array = <PyByteArrayObject*>out
    cdef Py_ssize_t before = PyByteArray_GET_SIZE(out)
    if array.ob_exports or array.ob_start - array.ob_bytes + before + size >= array.ob_alloc:
        PyByteArray_Resize(out, before + size + SPARE_BYTES + min(before, DOUBLING_BYTES_MAX))
    Py_SET_SIZE(array, before + size)
    array.ob_start[before + size] = 0
    return array.ob_start + before


cdef char* extend(bytearray out, Py_ssize_t size) except NULL:
    """Grows `out` by `size` bytes and returns their address.

    It over-allocates, because a short bytearray would otherwise be reallocated for nearly every reply.
    """
    return grown(out, size)


cdef inline int append_header(bytearray out, char mark, long long value) except -1:
    cdef char* start = grown(out, HEADER_BYTES_MAX)
    cdef char* end = write_header(start, mark, value)
    Py_SET_SIZE(<PyByteArrayObject*>out, PyByteArray_GET_SIZE(out) - HEADER_BYTES_MAX + (end - start))
    end[0] = 0
    return 0


cdef inline Py_ssize_t bulk_size(Py_ssize_t size) noexcept:
    cdef size_t rest = size
    size += 6
    while rest >= 10:
        rest //= 10
        size += 1
    return size


cpdef int add_bytes(bytearray out, bytes data) except -1:
    memcpy(grown(out, len(data)), PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))


cpdef int add_bulk(bytearray out, object value) except -1:
    cdef Py_ssize_t size
    if isinstance(value, bytes):
        size = PyBytes_GET_SIZE(value)
        write_bulk(grown(out, bulk_size(size)), PyBytes_AS_STRING(value), size)
    else:
        size = PyByteArray_GET_SIZE(<bytearray?>value)
        write_bulk(grown(out, bulk_size(size)), PyByteArray_AS_STRING(value), size)


cpdef bint add_bulks(bytearray out, object values) except -1:
    cdef Py_ssize_t size = 0
    cdef char* at
    cdef list items = <list>values if isinstance(values, list) else list(values)
    for value in items:
        if type(value) is not bytes or PyBytes_GET_SIZE(value) >= large_bytes:
            return False
        size += bulk_size(PyBytes_GET_SIZE(value))
    at = grown(out, size)
    for value in items:
        at = write_bulk(at, PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
    return True


cpdef int add_integer(bytearray out, object value) except -1:
    cdef int overflow
    cdef long long small = PyLong_AsLongLongAndOverflow(value, &overflow)
    if overflow:
        out += b":%d\r\n" % value
    else:
        append_header(out, c":", small)


cpdef add_line(bytearray out, bytes mark, object text):
    cdef Py_ssize_t size = PyBytes_GET_SIZE(text), index
    cdef char* at = grown(out, size + 3)
    at[0] = PyBytes_AS_STRING(mark)[0]
    memcpy(at + 1, PyBytes_AS_STRING(text), size)
    for index in range(1, size + 1):
        if at[index] == c"\r" or at[index] == c"\n":
            at[index] = c" "
    at[size + 1], at[size + 2] = c"\r", c"\n"


cpdef int add_ok(bytearray out) except -1:
    memcpy(grown(out, 5), b"+OK\r\n", 5)


cpdef add_header(bytearray out, bytes mark, Py_ssize_t size):
    append_header(out, PyBytes_AS_STRING(mark)[0], size)


cdef inline Py_ssize_t size_of(list argv) except -1:
    cdef Py_ssize_t count = PyList_GET_SIZE(argv), size = bulk_size(count) - count - 2, index
    cdef void* arg
    for index in range(count):
        arg = PyList_GET_ITEM(argv, index)
        size += bulk_size(PyBytes_GET_SIZE(<object>arg) if isinstance(<object>arg, bytes) else other_size(<object>arg))
    return size


cdef Py_ssize_t other_size(object arg) except -1:
    return len(arg) if type(arg) is bytearray else len(bytes(arg))


cdef char* write_other(char* at, object arg) except NULL:
    cdef bytes copy = bytes(arg)
    return write_bulk(at, PyBytes_AS_STRING(copy), PyBytes_GET_SIZE(copy))


cdef inline int write_command(char* at, list argv) except -1:
    cdef Py_ssize_t index
    cdef void* arg
    at = write_header(at, c"*", PyList_GET_SIZE(argv))
    for index in range(PyList_GET_SIZE(argv)):
        arg = PyList_GET_ITEM(argv, index)
        if isinstance(<object>arg, bytes):
            at = write_bulk(at, PyBytes_AS_STRING(<object>arg), PyBytes_GET_SIZE(<object>arg))
        else:
            at = write_other(at, <object>arg)
    return 0


cpdef bytes encode_command(object argv):
    cdef list args = <list>argv if type(argv) is list else list(argv)
    cdef bytes result = PyBytes_FromStringAndSize(NULL, size_of(args))
    write_command(PyBytes_AS_STRING(result), args)
    return result


cpdef int add_command(bytearray out, list argv) except -1:
    return write_command(grown(out, size_of(argv)), argv)


cpdef Py_ssize_t command_bytes(list argv) except -1:
    return size_of(argv)


cpdef bytes decimal(long long value):
    cdef char[HEADER_BYTES_MAX] text
    cdef char* start = digits(text + HEADER_BYTES_MAX, value)
    return PyBytes_FromStringAndSize(start, text + HEADER_BYTES_MAX - start)
