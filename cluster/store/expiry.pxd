cimport cython


@cython.final
cdef class Part:
    cdef readonly dict owners
    cdef readonly list heap

    cpdef note(self, bytes key, object owner)
    cpdef forget(self, bytes key)
    @cython.locals(at_ms="long long")
    cpdef Py_ssize_t due(self, long long now_ms, Py_ssize_t budget, list found) except -1


@cython.final
cdef class ExpiryIndex:
    cdef readonly list parts
    cdef public ExpiryIndex local
    cdef Py_ssize_t _next

    @cython.locals(part=Part)
    cpdef note(self, bytes key, object owner)
    @cython.locals(part=Part)
    cpdef forget(self, bytes key)
    cdef Part _part(self, bytes key)
