cimport cython


@cython.no_gc
cdef class DeclaredValue:
    cdef public object root
