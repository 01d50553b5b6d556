cimport cython

cdef Py_ssize_t _BLOCK_OVERHEAD_BYTES


@cython.final
cdef class UnreadInput:
    cdef readonly Py_ssize_t size_bytes
    cdef object _blocks

    @cython.locals(count=Py_ssize_t, start=Py_ssize_t)
    cpdef add(self, bytes data)
    cpdef bytes take(self)
