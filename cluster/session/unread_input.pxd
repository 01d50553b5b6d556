cimport cython

cdef Py_ssize_t _READ_OVERHEAD_BYTES


@cython.final
cdef class UnreadInput:
    cdef readonly Py_ssize_t size_bytes
    cdef object _reads
    cdef Py_ssize_t _start

    cpdef add(self, bytes data)
    @cython.locals(data=bytes, start=Py_ssize_t)
    cpdef bytes take(self)
