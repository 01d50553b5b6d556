# cython: cdivision=True
"""Cython version of info_text.py. It writes integers and ASCII text without creating objects."""

from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from libc.math cimport fabs, rint, signbit
from libc.string cimport memcpy

from starling.protocol.resp.primitives cimport digits

cdef extern from "Python.h":
    bint PyUnicode_IS_COMPACT_ASCII(object text)
    const void* PyUnicode_DATA(object text)
    Py_ssize_t PyUnicode_GET_LENGTH(object text)

cdef enum:
    USUAL_BYTES = 8000


cdef class InfoText:
    def __dealloc__(self):
        PyMem_Free(self._text)

    cpdef void section(self, str title):
        self._write("\r\n# " if self._size else "# ", b"", 0)
        self._write(title, b"\r\n", 2)

    cpdef int add(self, str name, object value) except -1:
        self._write(name, b":", 1)
        return self._write(value, b"\r\n", 2)

    cpdef int extend(self, dict fields) except -1:
        for name, value in fields.items():
            self.add(name, value)
        return 0

    cpdef bytes encoded(self):
        return self._text[: self._size] if self._size else b""

    cdef int _write(self, object value, const char* suffix, Py_ssize_t suffix_size) except -1:
        """Appends str(value) and a suffix."""
        cdef char[20] number
        cdef const char* text = NULL
        cdef char* grown
        cdef Py_ssize_t size = 0, at
        cdef long long small
        cdef int overflow
        cdef bytes encoded
        if type(value) is str and PyUnicode_IS_COMPACT_ASCII(value):
            text, size = <const char*>PyUnicode_DATA(value), PyUnicode_GET_LENGTH(value)
        elif type(value) is int:
            small = PyLong_AsLongLongAndOverflow(value, &overflow)
            if not overflow:
                text = digits(number + sizeof(number), small)
                size = <const char*>number + sizeof(number) - text
        if text == NULL:
            encoded = str(value).encode("utf-8", "surrogateescape")
            text, size = encoded, len(encoded)
        if self._size + size + suffix_size >= self._capacity:
            grown = <char*>PyMem_Realloc(self._text, 2 * self._size + size + USUAL_BYTES)
            if grown == NULL:
                raise MemoryError
            self._text, self._capacity = grown, 2 * self._size + size + USUAL_BYTES
        memcpy(self._text + self._size, text, size)
        for at in range(suffix_size):
            self._text[self._size + size + at] = suffix[at]
        self._size += size + suffix_size
        return 0


cpdef str fixed(double value, int decimals):
    cdef char[32] text
    cdef char* end = text + sizeof(text)
    cdef long long unit = 1
    for _ in range(min(decimals, 9)):
        unit *= 10
    cdef double scaled = rint(value * unit)
    # Near a tie, the product's own rounding could change the last digit.
    if not (1 <= decimals <= 9 and scaled < 1e13 and fabs(value * unit - scaled) < 0.49) or signbit(value):
        return f"{value:.{decimals}f}"
    cdef char* start = digits(end, unit + <long long>scaled % unit)  # The leading 1 becomes the point.
    start[0] = c"."
    start = digits(start, <long long>scaled // unit)
    return start[: end - start].decode("ascii")
