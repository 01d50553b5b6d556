cimport cython

cdef Py_ssize_t _LARGE_BYTES, _HUGE_BYTES

cpdef bint is_large(Py_ssize_t size_bytes) noexcept


@cython.final
cdef class References:
    cdef list _values
    cdef readonly Py_ssize_t size_bytes

    cpdef add(self, Py_ssize_t index, bytes value)
    cpdef extend(self, Py_ssize_t start, References other)


cpdef bint has_large(list values) except -1
cpdef bint is_huge(Py_ssize_t size_bytes) noexcept
@cython.locals(start=Py_ssize_t, index=Py_ssize_t, piece=bytes)
cpdef list join_small(list pieces)
