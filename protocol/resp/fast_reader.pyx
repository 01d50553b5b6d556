# cython: boundscheck=False, wraparound=False
"""Cython version of fast_reader.py. It parses in place, so arguments may be large or contain CRLF."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_New, PyList_SET_ITEM
from cpython.object cimport Py_SIZE
from cpython.ref cimport Py_INCREF
from libc.string cimport memcmp, memcpy

cdef enum:
    ARGS_MAX = 1024
    DIGITS_MAX = 9
    NAMES = 256
    NAME_BYTES_MAX = 16

cdef list names = [b""] * NAMES
cdef dict interned = {}


def intern_name(bytes command_name):
    names[:] = [b""] * NAMES
    return interned.setdefault(command_name, command_name)


cdef inline bytes name(const char* at, Py_ssize_t size):
    """Returns a request's command name from a small cache.

    A few commands make up most requests, and a reused bytes object has its hash already computed.
    """
    cdef Py_ssize_t index
    cdef bytes known
    if not 0 < size <= NAME_BYTES_MAX:
        return PyBytes_FromStringAndSize(at, size)
    index = (at[0] * 5 + at[size > 1] * 29 + at[size >> 1] * 3 + at[size - 1] * 17 + size) & (NAMES - 1)
    known = <bytes>names[index]
    if PyBytes_GET_SIZE(known) != size or memcmp(PyBytes_AS_STRING(known), at, size):
        known = PyBytes_FromStringAndSize(at, size)
        known = names[index] = interned.get(known, known)
    return known


cdef inline const char* number(const char* at, const char* end, char mark, Py_ssize_t* value) noexcept:
    """Parses a RESP header such as `*3` or `$5`, whose first byte must be `mark`, into `value`.

    Returns the address after its CRLF, or NULL if it is incomplete, too long, or not digits without leading
    zeros.
    """
    cdef const char* start = at + 1
    cdef Py_ssize_t read = 0
    if end - at < 4 or at[0] != mark:
        return NULL
    if at[2] == c"\r" and at[3] == c"\n" and c"0" <= at[1] <= c"9":  # Most numbers have one digit.
        value[0] = at[1] - c"0"
        return at + 4
    at = start
    while at < end and at - start <= DIGITS_MAX and c"0" <= at[0] <= c"9":
        read = read * 10 + (at[0] - c"0")
        at += 1
    if not 0 < at - start <= DIGITS_MAX or (start[0] == c"0" and at - start > 1):
        return NULL
    if end - at < 2 or at[0] != c"\r" or at[1] != c"\n":
        return NULL
    value[0] = read
    return at + 2


cdef inline const char* address(object data) except NULL:
    return PyBytes_AS_STRING(data) if type(data) is bytes else PyByteArray_AS_STRING(<bytearray?>data)


cpdef Py_ssize_t read_plain(object data, Py_ssize_t start, list found) except -1:
    cdef const char* first = address(data)
    cdef const char* end = first + Py_SIZE(data)
    cdef const char* taken = first + start
    cdef const char* at
    cdef Py_ssize_t count, size, index
    cdef list argv
    cdef bytes arg
    while True:
        at = number(taken, end, c"*", &count)
        if at == NULL or not 0 < count <= ARGS_MAX:
            return taken - first
        argv = PyList_New(count)
        for index in range(count):
            at = number(at, end, c"$", &size)
            if at == NULL or end - at < size + 2 or at[size] != c"\r" or at[size + 1] != c"\n":
                return taken - first
            arg = PyBytes_FromStringAndSize(at, size) if index else name(at, size)
            Py_INCREF(arg)  # PyList_SET_ITEM steals a reference
            PyList_SET_ITEM(argv, index, arg)
            at += size + 2
        found.append(argv)
        taken = at


cpdef Py_ssize_t read_length(object data, Py_ssize_t start, bytes mark) except -2:
    cdef const char* first = address(data)
    cdef Py_ssize_t value
    return -1 if number(first + start, first + len(data), PyBytes_AS_STRING(mark)[0], &value) == NULL else value


cpdef Py_ssize_t read_arguments(
    object data, Py_ssize_t start, list argv, Py_ssize_t count, long long size_max
) except -1:
    cdef const char* first = address(data)
    cdef const char* end = first + len(data)
    cdef const char* at
    cdef Py_ssize_t size
    while count > 0:
        at = number(first + start, end, c"$", &size)
        if at == NULL or size > size_max or end - at < size + 2:
            break
        argv.append(PyBytes_FromStringAndSize(at, size) if argv else name(at, size))
        start = at + size + 2 - first
        count -= 1
    return start


cpdef bytes joined(object head, Py_ssize_t start, Py_ssize_t end, bytes tail, Py_ssize_t tail_end):
    cdef bytes result
    if not (0 <= start <= end <= len(head) and 0 <= tail_end <= len(tail)):
        raise IndexError(end)
    result = PyBytes_FromStringAndSize(NULL, end - start + tail_end)
    memcpy(PyBytes_AS_STRING(result), address(head) + start, end - start)
    memcpy(PyBytes_AS_STRING(result) + end - start, PyBytes_AS_STRING(tail), tail_end)
    return result
