cimport cython

from starling.cluster.session.session cimport Session


@cython.final
cdef class OutputLimit:
    cdef long long _soft_since_ms

    cpdef bint is_exceeded(
        self, object options, Session session, object pending_bytes, long long now_ms
    ) except -1


cpdef long long counted_reply_bytes(long long size_bytes) except -1
