cimport cython


@cython.final
cdef class Count:
    cdef public long long value
