cimport cython

from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer


@cython.final
cdef class StoredWrites:
    cdef readonly long long end_bytes
    cdef public bint is_full
    cdef bint _is_always
    cdef AofBuffer _aof_buffer
    cdef Replication _replication
    cdef long long _offset, _data_generation, _renumbered_bytes

    cpdef bint is_awaited(self) noexcept
    @cython.locals(appended=cython.longlong)
    cpdef long long awaited_bytes(self) noexcept
    cpdef bint is_behind(self) noexcept
    cpdef long long offset(self) except *
    cpdef advance(self, long long end_bytes, long long offset)
    cdef _follow_data(self)
