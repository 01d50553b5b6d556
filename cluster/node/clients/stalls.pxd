cimport cython

cdef long long _STALL_MS


@cython.final
cdef class Stalls:
    cdef public object _now_ms, _unix_ms
    cdef long long ended_ms, _awake_ms, _clock_offset_ms, _recent_until_ms, _long_until_ms, _old_input_until_ms
    cdef long long _length_ms

    @cython.locals(now_ms=cython.longlong, length_ms=cython.longlong)
    cdef bint is_recent(self) except -1
    @cython.locals(now_ms=cython.longlong, is_recent=cython.bint)
    cpdef long long timeout_clock_ms(self) except *
    cdef bint has_delayed(self, object link) except -1


@cython.final
cdef class StallCheck:
    cdef public bint is_unanswered, found_timeout
    cdef Stalls _stalls
    cdef object _link
    cdef long long _stall_ms
    cdef bint _has_ended

    @cython.locals(stalls=Stalls)
    cpdef bint has_timed_out(self) except -1
    cpdef input_ended(self)
