cimport cython


@cython.final
cdef class SlotStats:
    cdef readonly bint is_enabled
    cdef readonly object cpu_ns, bytes_in, bytes_out
    cdef long long* _counters

    cpdef void prefetch(self, int slot) noexcept
    cpdef int add(self, int slot, long long cpu_ns, long long bytes_in, long long bytes_out) except -1
