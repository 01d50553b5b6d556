cimport cython


@cython.final
cdef class ReplicaProgress:
    cdef readonly set late, stalled, disconnected
    cdef dict _acked, _awaited, _assumed

    cpdef acked(self, str node_id, object offset)
    cpdef bint has_acked(self, str node_id, object offset=*) except -1
    cpdef long long offset_of(self, str node_id) except *
    @cython.locals(since_ms=cython.longlong)
    cpdef update(self, object members, object written, object now_ms, object late_ms, object stalled_ms)
