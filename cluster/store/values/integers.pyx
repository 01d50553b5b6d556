# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of integers.py."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE

from starling.protocol.resp.primitives cimport digits, read_integer

cdef enum:
    LONGEST = 20


cpdef object parse_integer(object text):
    cdef long long value
    if len(text) > LONGEST:
        raise ValueError(text)
    if not isinstance(text, bytes):
        text = bytes(text)
    if not read_integer(PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text), &value):
        raise ValueError(text)
    return value


cpdef bytes integer_text(object value):
    cdef char[LONGEST] text
    cdef char* start
    cdef long long small
    try:
        small = value
    except OverflowError:
        return b"%d" % value
    start = digits(text + LONGEST, small)
    return PyBytes_FromStringAndSize(start, text + LONGEST - start)
