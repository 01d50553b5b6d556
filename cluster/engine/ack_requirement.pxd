cimport cython


@cython.final
cdef class AckRequirement:
    cdef readonly long long offset, request_ms, deadline_ms
    cdef readonly bint writes, redirects

    @cython.locals(safe=cython.longlong)
    cpdef bint is_met(self, long long acknowledged, long long confirmed, long long read_lease_ends_ms) except -1
