cimport cython

cdef long long _WORK_PER_STEP, _SMALL_BYTES


@cython.final
cdef class QueryMemory:
    cdef public long long size_bytes, bitmap_bytes
    cdef readonly dict running, receiving
    cdef object _maxmemory


@cython.final
cdef class Budget:
    cdef readonly QueryMemory memory
    cdef readonly long long held_bytes, bitmap_bytes, _result_bytes
    cdef public long long work

    cpdef bint should_yield(self, long long work) except -1
    cpdef evaluate(self, long long size_bytes)
    cpdef add(self, long long size_bytes)
    cpdef hold(self, long long size_bytes)
    cpdef hold_result(self, long long size_bytes)
    cpdef bint must_wait(self) except -1
    cpdef free(self, long long size_bytes)
    cpdef close(self)
