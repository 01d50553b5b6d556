cimport cython


@cython.final
@cython.no_gc
cdef class LexRange:
    cdef readonly bytes low, high
    cdef readonly bint low_exclusive, high_exclusive, nowhere

    cpdef bint starts_after(self, bytes member) except -1
    cpdef bint ends_before(self, bytes member) except -1
    cpdef bint is_empty(self) except -1


cpdef (Py_ssize_t, Py_ssize_t) index_range(long long first, long long last, Py_ssize_t size) noexcept
