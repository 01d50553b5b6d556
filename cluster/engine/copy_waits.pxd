cimport cython


@cython.final
cdef class Wait:
    cdef public long long awaited, since_ms, total_ms, recent_ms, recent_at_ms
    cdef long long _peak_ms

    cpdef begin(self, long long position, long long now_ms)
    cpdef bint is_over(self, long long position) except -1
    cpdef end(self, long long now_ms)
