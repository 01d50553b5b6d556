cimport cython


@cython.final
cdef class Sampler:
    cdef object _source
    cdef public list _members
    cdef public set _removed

    cpdef add(self, object member)
    cpdef remove(self, object member)
    @cython.locals(index=cython.Py_ssize_t)
    cpdef object pop_random(self, random)
    cpdef object one(self, random)
    @cython.locals(index=cython.Py_ssize_t)
    cdef Py_ssize_t _random_index(self, random) except -1
    cdef _drop(self, Py_ssize_t index)
