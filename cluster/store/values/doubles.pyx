# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of doubles.py."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE

cdef extern from "Python.h":
    double string_to_double "PyOS_string_to_double" (const char* text, char** end, void* overflow) except? -1

cdef enum:
    EXACT_DIGITS = 15  # a double represents every integer of this many digits exactly


cpdef double parse_decimal(object text) except? -1:
    cdef const char* start = PyBytes_AS_STRING(<bytes?>text)
    cdef Py_ssize_t size = PyBytes_GET_SIZE(text), at = 0
    cdef long long whole = 0
    cdef double value
    cdef char* end
    if 0 < size <= EXACT_DIGITS:
        while at < size and c"0" <= start[at] <= c"9":
            whole = 10 * whole + start[at] - c"0"
            at += 1
        if at == size:
            return whole
    value = string_to_double(start, &end, NULL)
    if end != start + size or value != value:
        raise ValueError(text)
    return value
