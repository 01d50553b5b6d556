cimport cython


cdef class Backlog:
    cdef public long long size_bytes, first_offset, next_offset
    cdef long long _blocks_offset
    cdef object _blocks

    @cython.locals(used=cython.longlong)
    cpdef append(self, object data)
    @cython.locals(surplus_end=cython.longlong)
    cpdef trim(self, long long needed_offset)
    cpdef bint covers(self, long long offset) except -1
    @cython.locals(start=cython.longlong)
    cpdef bytes read_block(self, long long offset)
