# cython: boundscheck=False, wraparound=False
"""The twin of plain.py: reads requests where they stand. An argument may have line ends in it here, and be as
large as what has come."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_New, PyList_SET_ITEM
from cpython.ref cimport Py_INCREF
from libc.string cimport memcmp

cdef enum:
    WORDS_MAX = 1024
    DIGITS_MAX = 9
    NAMES = 64
    NAME_BYTES_MAX = 16

cdef list names = [b""] * NAMES
cdef dict interned = {}


def intern_name(bytes word):
    names[:] = [b""] * NAMES
    return interned.setdefault(word, word)


cdef inline bytes name(const char* at, Py_ssize_t size):
    """A request's first word. Few commands are most of all requests: the same object serves again, and knows its
    hash."""
    cdef Py_ssize_t place
    cdef bytes known
    if not 0 < size <= NAME_BYTES_MAX:
        return PyBytes_FromStringAndSize(at, size)
    place = (at[0] * 5 + at[size >> 1] * 3 + size) % <unsigned int>NAMES
    known = <bytes>names[place]
    if PyBytes_GET_SIZE(known) != size or memcmp(PyBytes_AS_STRING(known), at, size):
        known = PyBytes_FromStringAndSize(at, size)
        known = names[place] = interned.get(known, known)
    return known


cdef inline const char* number(const char* at, const char* end, char mark, Py_ssize_t* value) noexcept:
    """Reads the mark, a whole number in its one plain form and a line end; where they end, or NULL."""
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
    cdef const char* first = PyBytes_AS_STRING(data) if type(data) is bytes else PyByteArray_AS_STRING(<bytearray?>data)
    cdef const char* end = first + len(data)
    cdef const char* taken = first + start
    cdef const char* at
    cdef Py_ssize_t count, size, place
    cdef list argv
    cdef bytes word
    while True:
        at = number(taken, end, c"*", &count)
        if at == NULL or not 0 < count <= WORDS_MAX:
            return taken - first
        argv = PyList_New(count)
        for place in range(count):
            at = number(at, end, c"$", &size)
            if at == NULL or end - at < size + 2 or at[size] != c"\r" or at[size + 1] != c"\n":
                return taken - first
            word = PyBytes_FromStringAndSize(at, size) if place else name(at, size)
            Py_INCREF(word)  # for the list
            PyList_SET_ITEM(argv, place, word)
            at += size + 2
        found.append(argv)
        taken = at
