cimport cython


@cython.final
cdef class Readiness:
    cdef object _poll_set
    cdef int _epoll

    cpdef list wait(self, int timeout_ms)


cpdef bytes receive(int descriptor)
cpdef Py_ssize_t send(int descriptor, object data, Py_ssize_t start) except -1
