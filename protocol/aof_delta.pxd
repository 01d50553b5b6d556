cimport cython

from starling.protocol.aof_primitives cimport add_instruction, clear, has_at

cdef bytes _PING, _GETACK


@cython.final
cdef class DeltaEncoder:
    cdef readonly bytearray text
    cdef readonly long long stream_bytes, copied_bytes, data_bytes
    cdef readonly bint has_literal
    cdef long long _position, _count, _misses, _missed_bytes
    cdef int _kind

    cpdef int begin(self, long long position) except -1
    @cython.locals(piece=bytes, previous=bytes, at=cython.longlong)
    cpdef int add(self, list pieces, bytearray aof, long long aof_position) except -1
    cdef inline int _copy(self, long long size_bytes) except -1
    cdef inline int _put(self, int kind, long long count) except -1
    cdef inline int _end_run(self) except -1
    cpdef bytearray finish(self)
