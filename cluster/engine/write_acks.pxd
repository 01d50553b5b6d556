cimport cython


@cython.final
cdef class WriteAcks:
    cdef public bint is_on
    cdef public dict _waiting
    cdef dict __dict__

    cpdef forget(self, object connection)
