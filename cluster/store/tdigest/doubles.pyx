"""Cython version of doubles.py. A typed memoryview would be larger than a small digest."""

from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_FromStringAndSize
from libc.string cimport memset

Doubles = memoryview


cdef class DoubleArray:
    def __init__(self, Py_ssize_t count):
        self.data = PyByteArray_FromStringAndSize(NULL, 8 * count)
        memset(PyByteArray_AS_STRING(self.data), 0, 8 * count)

    cdef double* doubles(self, Py_ssize_t start) noexcept:
        return <double*>PyByteArray_AS_STRING(self.data) + start
