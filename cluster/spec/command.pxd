cimport cython

cdef long long SHORT_USEC


@cython.final
cdef class CommandStats:
    cdef public long long calls, rejected_calls, failed_calls, spent_ns
    cdef dict _durations
    cdef long long[32] _latest  # The length must equal SHORT_USEC.

    cpdef int count(self, long long usec) except -1
    cdef int _count_long(self, long long usec) except -1
