"""Cython version of words.py. The inline functions are in words.pxd."""

from cpython.bytearray cimport PyByteArray_FromStringAndSize, PyByteArray_Resize


cpdef bytearray unfilled(Py_ssize_t size):
    return PyByteArray_FromStringAndSize(NULL, size)


cpdef int resize(bytearray data, Py_ssize_t size) except -1:
    return PyByteArray_Resize(data, size)


cpdef int append_row(bytearray rows, long long time, double value) except -1:
    cdef Py_ssize_t end = len(rows) >> 3
    PyByteArray_Resize(rows, 8 * end + 16)
    as_integers(rows)[end], as_doubles(rows)[end + 1] = time, value
    return 0


cpdef bytearray reversed_rows(bytearray rows, Py_ssize_t width):
    cdef bytearray result = unfilled(len(rows))
    cdef Words source = as_words(rows), target = as_words(result)
    cdef Py_ssize_t column, at = 0, start = (len(rows) >> 3) - width - 1
    while start >= 0:
        for column in range(width + 1):
            target[at + column] = source[start + column]
        at, start = at + width + 1, start - width - 1
    return result
