cimport cython


@cython.no_gc
cdef class DoubleArray:
    cdef public bytearray data

    cdef double* doubles(self, Py_ssize_t start) noexcept
