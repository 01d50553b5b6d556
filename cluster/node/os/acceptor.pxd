cimport cython


@cython.final
cdef class Acceptor:
    cdef readonly int port
    cdef object _poller, _sock, _accept, _pending, _accepted, _kind, _rejected, _reclaim
    cdef int _at_once
    cdef bint _is_closed

    @cython.locals(count=cython.int)
    cpdef _readable(self)
    cdef tuple _next(self)
    cdef bint _admits(self, object descriptor) except -1
