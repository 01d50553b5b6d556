# cython: boundscheck=False, wraparound=False
"""Cython version of fast_reader.py. It parses in place, so arguments may be large or contain CRLF."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_New, PyList_SET_ITEM
from cpython.ref cimport Py_INCREF
from libc.string cimport memcmp

cdef enum:
    ARGS_MAX = 1024
    DIGITS_MAX = 9
    NAMES = 64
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
    index = (at[0] * 5 + at[size >> 1] * 3 + size) % <unsigned int>NAMES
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
    if at >= end or at[0] != mark:
        return NULL
    at = start
    while at < end and c"0" <= at[0] <= c"9":
        read = read * 10 + (at[0] - c"0")
        at += 1
    if not 0 < at - start <= DIGITS_MAX or (start[0] == c"0" and at - start > 1):
        return NULL
    if end - at < 2 or at[0] != c"\r" or at[1] != c"\n":
        return NULL
    value[0] = read
    return at + 2


cpdef Py_ssize_t read_plain(object data, Py_ssize_t start, list found) except -1:
    cdef const char* first = (
        PyBytes_AS_STRING(data) if type(data) is bytes else PyByteArray_AS_STRING(<bytearray?>data)
    )
    cdef const char* end = first + len(data)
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
