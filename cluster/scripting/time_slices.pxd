cimport cython


@cython.final
cdef class TimeSlicer:
    cdef object _stopwatch_ns, _soon, _switch, _done
    cdef list _results
    cdef long long _ends_ns
    cdef bint _is_held, _missed_slice

    cpdef object run(self, object job, object done)
    cpdef bint slice_expired(self) except -1
