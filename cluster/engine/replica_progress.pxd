cimport cython


@cython.final
cdef class Progress:
    cdef public long long offset, awaited, since_ms, lag_ms

    cpdef await_next(self, long long written, long long now_ms)


@cython.final
cdef class ReplicaProgress:
    cdef readonly set late, stalled, disconnected, leaving
    cdef dict _by_node

    cpdef Progress of(self, str node_id)
    cpdef Progress acked(self, str node_id, long long offset)
