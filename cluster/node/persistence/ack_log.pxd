cimport cython

from starling.protocol.aof_primitives cimport add_number, clear


@cython.final
cdef class AckLog:
    cdef object _file
    cdef long long _offset
    cdef bytearray _line
    cdef dict __dict__

    cpdef advance(self, long long offset)
