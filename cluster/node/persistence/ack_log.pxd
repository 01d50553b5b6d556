cimport cython


@cython.final
cdef class AckLog:
    cdef object _file, _offset
    cdef dict __dict__
