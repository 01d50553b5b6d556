cimport cython

cdef long long _STALL_MS


@cython.final
cdef class Stalls:
    cdef public object _now_ms, _unix_ms
    cdef long long ended_ms, _awake_ms, _clock_offset_ms, _recent_until_ms, _long_until_ms, _old_input_until_ms
    cdef long long _length_ms

    cdef bint is_recent(self) except -1
    @cython.locals(length_ms=cython.longlong)
    cdef bint _is_recent_at(self, long long now_ms) except -1
    @cython.locals(now_ms=cython.longlong)
    cpdef long long timeout_clock_ms(self) except *
    cdef bint _is_catching_up(self, long long now_ms) except -1
    cdef bint has_delayed(self, object link) except -1


@cython.final
cdef class StallCheck:
    cdef public bint is_unanswered, found_timeout
    cdef Stalls stalls
    cdef object _link
    cdef long long _stall_ms
    cdef bint _has_ended

    @cython.locals(stalls=Stalls)
    cpdef bint has_timed_out(self) except -1
    cpdef input_ended(self)
