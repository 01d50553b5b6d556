cimport cython

cdef long long SHORT_USEC


@cython.final
cdef class CommandStats:
    cdef public long long calls, rejected_calls, failed_calls
    cdef public double usec
    cdef dict _durations
    cdef long long[::1] _latest

    cpdef count(self, long long usec)
