cimport cython

cdef enum:
    EVENTS = 256

cdef struct Event:
    int descriptor, events


@cython.final
cdef class Readiness:
    cdef object _poll_set
    cdef int _epoll
    cdef list _found
    cdef Event[EVENTS] _found_by_epoll

    cpdef watch(self, int descriptor, int before, int events)
    cpdef int wait(self, int timeout_ms) except -1
    cpdef int descriptor(self, int index) except -1
    cpdef int events(self, int index) except -1


cpdef tuple local_address(int descriptor)
cpdef bytes receive(int descriptor)
cpdef Py_ssize_t send(int descriptor, object data, Py_ssize_t start) except -1
cpdef close_socket(int descriptor)
