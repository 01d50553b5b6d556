cimport cython


@cython.final
cdef class Clock:
    cdef public long long now_ms
    cdef object _stopwatch_ns, _unix_ms, _read_monotonic_ms
    cdef long long _monotonic_ms, _tick_ms
    cdef bint _is_system_clock

    cpdef long long stopwatch_ns(self) except? -1
    cpdef long long monotonic_ms(self) noexcept
    cpdef long long refresh(self) except? -1
