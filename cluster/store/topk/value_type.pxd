cimport cython

from starling.protocol.value_types cimport DeclaredValue


@cython.final
@cython.no_gc
cdef class TopK(DeclaredValue):
    pass
