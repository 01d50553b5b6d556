cimport cython

from starling.protocol.resp.fast_reader cimport joined
from starling.protocol.resp.primitives cimport add_bytes


@cython.final
cdef class Backlog:
    cdef public long long size_bytes, first_offset, next_offset
    cdef long long _blocks_offset, _block_bytes
    cdef bytearray _last
    cdef object _blocks

    @cython.locals(start=Py_ssize_t, end=Py_ssize_t)
    cpdef append(self, bytes data)
    @cython.locals(surplus_end=cython.longlong)
    cpdef trim(self, long long needed_offset)
    cpdef bint covers(self, long long offset) except -1
    @cython.locals(start=cython.longlong)
    cpdef bytes read_block(self, long long offset)
