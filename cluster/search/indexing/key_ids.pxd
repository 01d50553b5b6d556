cimport cython


@cython.final
cdef class KeyIds:
    cdef list _keys
    cdef object _first, _next
    cdef Py_ssize_t _buckets, _span

    @cython.locals(bucket=Py_ssize_t)
    cdef Py_ssize_t _bucket(self, bytes key) except -1
    @cython.locals(id_=Py_ssize_t)
    cpdef object get(self, bytes key)
    @cython.locals(split=Py_ssize_t)
    cpdef add(self, Py_ssize_t id_)
    @cython.locals(id_=Py_ssize_t, at=Py_ssize_t)
    cpdef object pop(self, bytes key)
    @cython.locals(bucket=Py_ssize_t)
    cdef _link(self, Py_ssize_t id_)
    cdef _relink(self, Py_ssize_t id_)
