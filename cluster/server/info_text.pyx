# cython: cdivision=True
"""Cython version of info_text.py. It writes integers and ASCII text without creating objects."""

from cpython.dict cimport PyDict_Next
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject
from cpython.unicode cimport PyUnicode_AsUTF8AndSize
from libc.math cimport fabs, rint, signbit
from libc.string cimport memchr, memcpy

from starling.protocol.resp.primitives cimport digits

cdef extern from "Python.h":
    ctypedef struct PyLongObject
    bint PyUnstable_Long_IsCompact(PyLongObject* number)
    Py_ssize_t PyUnstable_Long_CompactValue(PyLongObject* number)
    bint PyUnicode_IS_COMPACT_ASCII(object text)
    const void* PyUnicode_DATA(object text)
    Py_ssize_t PyUnicode_GET_LENGTH(object text)

cdef enum:
    USUAL_BYTES = 8000


cdef class InfoText:
    def __dealloc__(self):
        PyMem_Free(self._text)

    cpdef void section(self, str title):
        if self._size:
            _append(self, b"\r\n", 2)
        _append(self, b"# ", 2)
        _write(self, title)
        _append(self, b"\r\n", 2)

    cpdef int add(self, str name, object value) except -1:
        return _add(self, name, value)

    cpdef int extend(self, dict fields) except -1:
        cdef Py_ssize_t position = 0
        cdef PyObject* name
        cdef PyObject* value
        while PyDict_Next(fields, &position, &name, &value):
            _add(self, <object>name, <object>value)
        return 0

    cpdef int take(self, dict fields, dict defaults) except -1:
        cdef Py_ssize_t position = 0
        cdef PyObject* name
        cdef PyObject* default
        while PyDict_Next(defaults, &position, &name, &default):
            _add(self, <object>name, fields.pop(<object>name, <object>default))
        return 0

    cpdef int fill(self, str template, tuple values) except -1:
        cdef Py_ssize_t size
        cdef const char* text = PyUnicode_AsUTF8AndSize(template, &size)
        cdef const char* end = text + size
        cdef const char* mark
        for value in values:
            mark = <const char*>memchr(text, c"%", end - text)
            if mark == NULL or mark[1] != c"s":
                raise TypeError("The template needs a %s for each value")
            _append(self, text, mark - text)
            _write(self, value)
            text = mark + 2
        return _append(self, text, end - text)

    cpdef bytes encoded(self):
        return self._text[: self._size] if self._size else b""


cdef inline int _add(InfoText out, object name, object value) except -1:
    _write(out, name)
    _append(out, b":", 1)
    _write(out, value)
    return _append(out, b"\r\n", 2)


cdef inline int _write(InfoText out, object value) except -1:
    """Appends str(value). It is short, so that the C compiler inlines it."""
    if type(value) is str and PyUnicode_IS_COMPACT_ASCII(value):
        return _append(out, <const char*>PyUnicode_DATA(value), PyUnicode_GET_LENGTH(value))
    if type(value) is int and PyUnstable_Long_IsCompact(<PyLongObject*>value):
        return _write_number(out, PyUnstable_Long_CompactValue(<PyLongObject*>value))
    return _write_other(out, value)


cdef int _write_other(InfoText out, object value) except -1:
    cdef long long small
    cdef int overflow
    if type(value) is int:
        small = PyLong_AsLongLongAndOverflow(value, &overflow)
        if not overflow:
            return _write_number(out, small)
    cdef bytes encoded = str(value).encode("utf-8", "surrogateescape")
    return _append(out, encoded, len(encoded))


cdef inline int _write_number(InfoText out, long long value) except -1:
    cdef char[20] number
    if 0 <= value < 10:  # Most are, and a constant size needs no call of memcpy().
        number[0] = c"0" + <char>value
        return _append(out, number, 1)
    cdef char* end = number + sizeof(number)
    cdef char* start = digits(end, value)
    return _append(out, start, end - start)


cdef inline int _append(InfoText out, const char* text, Py_ssize_t size) except -1:
    if out._size + size >= out._capacity:
        _grow(out, 2 * out._size + size + USUAL_BYTES)
    memcpy(out._text + out._size, text, size)
    out._size += size
    return 0


cdef int _grow(InfoText out, Py_ssize_t capacity) except -1:
    cdef char* grown = <char*>PyMem_Realloc(out._text, capacity)
    if grown == NULL:
        raise MemoryError
    out._text, out._capacity = grown, capacity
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
