cimport cython


@cython.final
cdef class Part:
    cdef readonly dict entries
    cdef readonly list heap

    cpdef add(self, bytes key, object entry)
    cpdef remove(self, bytes key)
    @cython.locals(at_ms="long long")
    cpdef Py_ssize_t due(self, long long now_ms, Py_ssize_t budget, list found) except -1


@cython.final
cdef class ExpiryIndex:
    cdef readonly list parts
    cdef public ExpiryIndex local
    cdef Py_ssize_t _next

    @cython.locals(part=Part)
    cpdef add(self, bytes key, object entry)
    @cython.locals(part=Part)
    cpdef remove(self, bytes key)
    cdef Part _part(self, bytes key)
