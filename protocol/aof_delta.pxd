cimport cython

from starling.protocol.aof_primitives cimport add_number, clear, has_at

cdef bytes _PING, _GETACK


@cython.final
cdef class DeltaEncoder:
    cdef readonly bytearray text
    cdef readonly long long stream_bytes
    cdef long long _position, _count, _misses, _missed_bytes
    cdef bytes _kind

    cpdef begin(self, long long position)
    @cython.locals(piece=bytes, previous=bytes, at=cython.longlong)
    cpdef add(self, list pieces, bytearray aof, long long aof_position)
    cdef _copy(self, long long size_bytes)
    cdef _put(self, bytes kind, long long count)
    cdef _end_run(self)
    cpdef bytearray finish(self)
