cimport cython

cdef long long _AMPLE


@cython.final
cdef class DescriptorReserve:
    cdef long long _size, _highest
    cdef object _limit
    cdef list _spares

    cpdef bint admits(self, object kind, int descriptor) except -1
