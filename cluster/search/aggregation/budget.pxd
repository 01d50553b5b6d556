cdef long long _WORK_PER_STEP


cdef class Budget:
    cdef readonly object memory
    cdef object _limit_bytes
    cdef long long _held_bytes
    cdef public long long work

    cpdef bint should_yield(self, long long work) except -1
    cpdef evaluate(self, long long size_bytes)
    cpdef hold(self, long long size_bytes)
    cpdef free(self, long long size_bytes)
