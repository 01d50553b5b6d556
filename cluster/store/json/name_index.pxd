cimport cython


@cython.final
@cython.no_gc
cdef class NameIndex:
    cdef public object cells
    cdef long long _mask, _used

    cdef bint is_full(self) noexcept
    @cython.locals(code=cython.longlong, cell=cython.longlong)
    cdef list candidates(self, bytes name)
    @cython.locals(code=cython.longlong, cell=cython.longlong)
    cdef add(self, bytes name, Py_ssize_t position)
    cdef remove(self, bytes name, Py_ssize_t position)
